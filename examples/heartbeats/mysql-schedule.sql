-- Updates the heartbeat every second, while the server is writable. Run it on each server, because a
-- replicated event stays disabled after a promotion. Turn off super_read_only meanwhile. The lock keeps
-- blocked runs from piling up.

SET sql_log_bin = OFF;
DELIMITER //
CREATE EVENT muster.heartbeat ON SCHEDULE EVERY 1 SECOND DO
  IF CAST(@@read_only AS CHAR) IN ('0', 'OFF') AND GET_LOCK('muster.heartbeat', 0) THEN
    UPDATE muster.heartbeat SET written = UNIX_TIMESTAMP();
  END IF //
