//! One check binding for Spring Cloud and Dubbo applications, judged by the calls of their consumers.

#![allow(clippy::unwrap_used, reason = "a test")]

mod actuator;
mod applications;
mod deployments;
mod fleet;
mod operator;
mod traffic;
