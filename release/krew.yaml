apiVersion: krew.googlecontainertools.github.com/v1alpha2
kind: Plugin
metadata:
  name: pgherd
spec:
  version: VERSION
  shortDescription: Inspect and operate pgherd PostgreSQL clusters
  description: Shows what a PostgreSQL cluster of pgherd does, why, and what to type.
  caveats: "For tab completion run: kubectl pgherd completion"
  platforms:
