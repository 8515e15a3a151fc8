-- Creates the row of the heartbeat on the primary of MySQL or MariaDB. It is not for Galera or Group
-- Replication. Add the host of the account probe to the grant.
--
-- Put event_scheduler = ON and read_only = ON into the option file of every server, and turn off read_only
-- only on the running primary. Otherwise a former primary writes heartbeats when it returns, looks fresh, and
-- diverges.
--
-- The check gets these settings, for writers and for readers:
--
--   query='SELECT age < 10 FROM muster.freshness' expect=1
--
--   mode=any query='SELECT age < 90 OR detached FROM muster.freshness' expect=1

CREATE DATABASE muster;
CREATE TABLE muster.heartbeat (id int PRIMARY KEY, written bigint NOT NULL);
INSERT INTO muster.heartbeat VALUES (1, UNIX_TIMESTAMP());
GRANT SELECT ON muster.* TO probe;
