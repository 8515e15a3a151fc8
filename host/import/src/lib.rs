//! Reads the data of a Nacos installation, from an SQL dump or over HTTP.
