//! Prints the OpenAPI document, from which the console's types are generated.

use std::io::{self, Write};

fn main() -> io::Result<()> {
    writeln!(io::stdout(), "{:#}", muster_api::openapi::document("/nacos"))
}
