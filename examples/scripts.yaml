# SQL that runs once, and SQL that runs again whenever you change it. See docs/scripts.md.
apiVersion: v1
kind: ConfigMap
metadata:
  name: shop-sql
data:
  tables.sql: |
    CREATE TABLE countries (code text PRIMARY KEY, name text);
    INSERT INTO countries VALUES ('de', 'Germany'), ('ke', 'Kenya');
  grants.sql: |
    GRANT CONNECT ON DATABASE app TO report;
    GRANT SELECT ON countries TO report;
---
apiVersion: pgherd.dev/v1alpha1
kind: PostgresCluster
metadata:
  name: shop
spec:
  version: 17
  instances: 3
  synchronous:
    mode: Required
  storage:
    size: 10Gi
  roles:
  - name: app
    databases:
    - name: app
  - name: report
  scripts:
  - name: tables                # runs once, as the owner of the database
    configMapKeyRef: {name: shop-sql, key: tables.sql}
  - name: grants
    run: OnChange
    configMapKeyRef: {name: shop-sql, key: grants.sql}
