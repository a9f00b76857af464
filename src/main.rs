//! The `serverv2` binary. See [`serverv2::cli`].

use std::process::ExitCode;

fn main() -> ExitCode {
    serverv2::cli::main()
}
