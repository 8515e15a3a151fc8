-- Lets the check of a service for writers test a write. Run it on the primary, after
-- postgresql-heartbeat.sql. The check gets these settings:
--
--   role=primary query='SELECT muster.write()' expect=t
--
-- Always set role=primary. Otherwise the error of the write hides the role of a replica, and the protection
-- threshold can give that replica to writers. Each probe commits a transaction, so choose an interval of
-- several seconds.

CREATE FUNCTION muster.write() RETURNS boolean LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
  -- Needs a new block. An update alone can succeed on a full disk.
  CREATE TEMPORARY TABLE muster_space ON COMMIT DROP AS SELECT 1;
  UPDATE muster.heartbeat SET written = now() RETURNING true;
$$;
ALTER ROLE probe SET statement_timeout = '1s';
