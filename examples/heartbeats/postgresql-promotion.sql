-- Run this on the new primary at every promotion, before the replicas follow it. Otherwise working replicas
-- can fail for up to a minute, until the first run of pg_cron.

UPDATE muster.heartbeat SET written = now();
