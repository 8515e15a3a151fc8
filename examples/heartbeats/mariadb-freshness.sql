-- Creates the view that the check reads. Run it on the primary of MariaDB, after mysql-heartbeat.sql. Each
-- replica must have one source.

CREATE VIEW muster.freshness AS SELECT UNIX_TIMESTAMP() - written AS age, (
    SELECT COUNT(*) = 2 FROM information_schema.global_status
    WHERE (variable_name, variable_value) IN (('SLAVE_RUNNING', 'OFF'), ('SLAVES_RUNNING', '1'))
  ) AS detached FROM muster.heartbeat;
