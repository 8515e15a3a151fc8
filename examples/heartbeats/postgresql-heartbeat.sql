-- Creates the heartbeat's row, and the view that the check reads. Run it on the primary, in the database
-- postgres. The check of a service for readers gets these settings:
--
--   query='SELECT age < 150 OR detached FROM muster.freshness' expect=t
--
-- That service also lists a former primary that returns with outdated data, unless the check has
-- role=replica, which excludes the current primary too.

CREATE SCHEMA IF NOT EXISTS muster;
CREATE TABLE muster.heartbeat (id int PRIMARY KEY, written timestamptz NOT NULL);
INSERT INTO muster.heartbeat VALUES (1, now());
CREATE VIEW muster.freshness AS
  SELECT extract(epoch FROM now() - written) AS age, NOT EXISTS (SELECT FROM pg_stat_wal_receiver) AS detached FROM muster.heartbeat;
GRANT USAGE ON SCHEMA muster TO probe;
GRANT SELECT ON muster.freshness TO probe;
