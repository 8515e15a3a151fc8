-- Creates the view that the check reads. Run it on the primary of MySQL, after mysql-heartbeat.sql.

CREATE VIEW muster.freshness AS SELECT UNIX_TIMESTAMP() - written AS age, EXISTS (
    SELECT 1 FROM performance_schema.replication_connection_status receiver
    JOIN performance_schema.replication_applier_status applier USING (channel_name)
    WHERE receiver.service_state <> 'ON' AND applier.service_state = 'ON'
  ) AS detached FROM muster.heartbeat;
