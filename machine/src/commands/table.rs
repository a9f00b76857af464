//! The macro that generates the `Command` enum, its encoding and its dispatch methods from the table of commands. The
//! generated code uses every required item of each command's struct, so an incomplete command does not compile.

macro_rules! commands {
    (
        $(#[$doc:meta])*
        pub enum Command {
            $($command:ident => $reply:ident,)+
        }
    ) => {
        $(#[$doc])*
        #[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
        #[expect(missing_docs, reason = "each variant is documented at its struct")]
        pub enum Command {
            $($command($command),)+
        }

        impl Command {
            /// Returns the tag that identifies the command's type in stored replies.
            pub(crate) fn kind(&self) -> u8 {
                match self {
                    $(Self::$command(_) => $command::KIND,)+
                }
            }

            /// Returns the lowest feature level at which the command may be proposed.
            pub fn since_level(&self) -> u32 {
                match self {
                    $(Self::$command(command) => command.required_level(),)+
                }
            }

            /// Returns whether the command may be as large as [`crate::limits::REPORT_BYTES_MAX`] and needs its own log
            /// entry.
            pub fn is_large(&self) -> bool {
                match self {
                    $(Self::$command(_) => $command::IS_LARGE,)+
                }
            }

            fn accounts(&self) -> AccountRequirement {
                match self {
                    $(Self::$command(_) => $command::ACCOUNTS,)+
                }
            }

            fn dispatch(&self, machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Reply, Rejection> {
                match self {
                    $(Self::$command(command) => command.apply(machine, ctx).map(Reply::from),)+
                }
            }
        }

        impl fmt::Display for Command {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                match self {
                    $(Self::$command(command) => command.fmt(f),)+
                }
            }
        }

        $(
            impl From<$command> for Command {
                fn from(command: $command) -> Self {
                    Self::$command(command)
                }
            }

            impl Request for $command {
                type Reply = $reply;
            }
        )+

        /// Numbers the table's rows in the same way as the encoding does.
        enum RowIndex {
            $($command,)+
        }

        $(
            const _: () = assert!(
                RowIndex::$command as u32 == $command::POSITION,
                concat!("the POSITION of ", stringify!($command), " does not match its row in the table"),
            );
        )+

        const _: () = assert!(
            table::are_distinct(&[$($command::KIND,)+]),
            "two commands have the same KIND",
        );
    };
}

pub(super) use commands;

pub(super) const fn are_distinct(kinds: &[u8]) -> bool {
    let mut at = 0;
    while at < kinds.len() {
        let mut other = 0;
        while other < at {
            if kinds[other] == kinds[at] {
                return false;
            }
            other += 1;
        }
        at += 1;
    }
    true
}
