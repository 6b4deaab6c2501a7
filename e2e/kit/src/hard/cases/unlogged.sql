-- Unlogged tables and sequences. A copy that was recovered has lost their rows, but the source of a migration has them.
-- Its unlogged sequences can lack a position altogether, and then begin again.
--! differs restore undo: is at 1, and is_called is f
SET ROLE ann;
CREATE TABLE account (id int PRIMARY KEY);
INSERT INTO account VALUES (1);
CREATE UNLOGGED TABLE session (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, account int REFERENCES account, state bytea);
INSERT INTO session (account, state) VALUES (1, '\x00ff');
CREATE UNLOGGED TABLE without_key (doc json);
INSERT INTO without_key VALUES ('{}'), ('{}');
CREATE UNLOGGED SEQUENCE ticket;
SELECT nextval('ticket');
CREATE TABLE parted (id int PRIMARY KEY) PARTITION BY LIST (id);
CREATE TABLE lasting PARTITION OF parted FOR VALUES IN (1);
CREATE UNLOGGED TABLE fleeting PARTITION OF parted FOR VALUES IN (2);
INSERT INTO parted VALUES (1), (2);
