//! What a drill does to the servers of each database.

use crate::sessions::Protocol;
use muster_tests::maria::MariaDb;
use muster_tests::postgres::{self, Postgres};
use muster_tests::redis::{self, Redis, Sentinel};

/// How a primary stops accepting writes.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Fault {
    Demotion,
    Crash,
}

/// A server of a database.
pub(crate) trait Database: Sized {
    const PROTOCOL: Protocol;
    /// The manual's check for writers. Its first word is the plugin.
    const CHECK: &str;
    /// The manual's check for readers.
    const READERS_CHECK: &str;
    /// The value of the check's secret `db`.
    const PASSWORD: &str;

    /// Starts a primary and its replica, with an empty table.
    fn pair() -> (Self, Self);
    fn port(&self) -> u16;
    fn crash(&mut self);
    /// Starts a crashed primary again, so that it accepts writes.
    fn start_again(&mut self);
    /// Makes this primary suffer `fault`, and returns once `replica` is promoted.
    fn fail_over(&mut self, fault: Fault, replica: &Self);
    fn count_rows(&self) -> usize;
}

impl Database for MariaDb {
    const PROTOCOL: Protocol = Protocol::Mysql;
    const CHECK: &str = "MYSQL user=probe pwd=secret:db";
    const READERS_CHECK: &str = "MYSQL user=probe pwd=secret:db mode=any";
    const PASSWORD: &str = "Marked-Secret-mariadb";

    fn pair() -> (Self, Self) {
        let [primary, replica] = [(1, "--read-only=0"), (2, "--read-only=1")].map(|(id, option)| {
            let server = Self::start(id, &[option, "--log-slave-updates"]);
            server.query(&format!(
                "grant replica monitor on *.* to probe identified by '{}'; \
                 grant replication slave on *.* to repl identified by 'repl-pass'; \
                 create database shop; create table shop.orders (id int); \
                 create user writer; grant insert on shop.* to writer",
                Self::PASSWORD
            ));
            server
        });
        replica.reset_and_replicate_from(&primary);
        (primary, replica)
    }

    fn port(&self) -> u16 {
        self.port
    }

    fn crash(&mut self) {
        self.kill();
    }

    fn start_again(&mut self) {
        self.restart(&[]);
    }

    fn fail_over(&mut self, fault: Fault, replica: &Self) {
        match fault {
            Fault::Demotion => {
                let position = self.value("set global read_only=1; select @@gtid_binlog_pos");
                self.query(&format!("set global gtid_slave_pos='{position}'"));
                assert_eq!(replica.value(&format!("select master_gtid_wait('{position}', 60)")), "0");
            }
            Fault::Crash => self.kill(),
        }
        replica.query("stop slave; reset slave all; set global read_only=0");
        if matches!(fault, Fault::Demotion) {
            self.replicate_from(replica);
        }
    }

    fn count_rows(&self) -> usize {
        self.value("select count(*) from shop.orders").parse().expect("a number")
    }
}

impl Database for Postgres {
    const PROTOCOL: Protocol = Protocol::Postgres;
    const CHECK: &str = "POSTGRES user=probe password=secret:db role=primary";
    const READERS_CHECK: &str = "POSTGRES user=probe password=secret:db";
    const PASSWORD: &str = postgres::PASSWORD;

    fn pair() -> (Self, Self) {
        let primary = Self::primary();
        primary.query(
            "grant pg_read_all_stats to probe; create table orders (id int); \
             create role writer login; grant insert on orders to writer",
        );
        let replica = primary.replica();
        (primary, replica)
    }

    fn port(&self) -> u16 {
        self.port
    }

    fn crash(&mut self) {
        self.kill();
    }

    fn start_again(&mut self) {
        self.restart();
    }

    fn fail_over(&mut self, fault: Fault, replica: &Self) {
        match fault {
            Fault::Demotion => self.demote(replica),
            Fault::Crash => self.kill(),
        }
        replica.promote();
    }

    fn count_rows(&self) -> usize {
        self.query("select count(*) from orders").parse().expect("a number")
    }
}

impl Database for Redis {
    const PROTOCOL: Protocol = Protocol::Redis;
    const CHECK: &str = "REDIS password=secret:db role=primary";
    const READERS_CHECK: &str = "REDIS password=secret:db";
    const PASSWORD: &str = redis::PASSWORD;

    fn pair() -> (Self, Self) {
        let primary = Self::primary();
        let replica = primary.replica();
        (primary, replica)
    }

    fn port(&self) -> u16 {
        self.port
    }

    fn crash(&mut self) {
        self.kill();
    }

    fn start_again(&mut self) {
        self.restart();
    }

    fn fail_over(&mut self, fault: Fault, replica: &Self) {
        cause(fault, self, replica);
        replica.promote();
    }

    fn count_rows(&self) -> usize {
        self.command(&["LLEN", "orders"]).parse().expect("a number")
    }
}

fn cause(fault: Fault, primary: &mut Redis, replica: &Redis) {
    match fault {
        Fault::Demotion => primary.wait_for(&["REPLICAOF", "127.0.0.1", &replica.port.to_string()], "OK"),
        Fault::Crash => primary.kill(),
    }
}

/// A Redis server that Sentinel promotes. Sentinel runs only for the failover, since it would demote a former primary.
pub(crate) struct SentinelRedis(Redis);

impl Database for SentinelRedis {
    const PROTOCOL: Protocol = Redis::PROTOCOL;
    const CHECK: &str = Redis::CHECK;
    const READERS_CHECK: &str = Redis::READERS_CHECK;
    const PASSWORD: &str = Redis::PASSWORD;

    fn pair() -> (Self, Self) {
        let (primary, replica) = Redis::pair();
        (Self(primary), Self(replica))
    }

    fn port(&self) -> u16 {
        self.0.port
    }

    fn crash(&mut self) {
        self.0.kill();
    }

    fn start_again(&mut self) {
        self.0.restart();
    }

    fn fail_over(&mut self, fault: Fault, replica: &Self) {
        let sentinel = Sentinel::watch(&self.0);
        cause(fault, &mut self.0, &replica.0);
        if matches!(fault, Fault::Demotion) {
            sentinel.force_failover();
        }
        replica.0.wait_for(&["ROLE"], "master");
    }

    fn count_rows(&self) -> usize {
        self.0.count_rows()
    }
}
