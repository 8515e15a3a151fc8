-- Updates the heartbeat every minute. Run it on the primary, after postgresql-heartbeat.sql.
--
-- Every server needs pg_cron in shared_preload_libraries, and cron.use_background_workers = on. pg_cron
-- records every run in cron.job_run_details, so prune that table or turn off cron.log_run.

CREATE EXTENSION IF NOT EXISTS pg_cron;
SELECT cron.schedule('muster', '* * * * *', 'UPDATE muster.heartbeat SET written = now()');
