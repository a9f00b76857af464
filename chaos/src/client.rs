//! Test clients that use only the public wire protocol, like real game clients.

mod address;
#[path = "../../tests/it/harness/codec.rs"]
mod codec;
mod http;
mod ledger;
mod npm;
mod socket;

pub(crate) use address::CLIENT_SUBNET;
pub(crate) use http::{HttpRequest, HttpResponse, RequestError};
pub(crate) use ledger::{LedgerWriter, prompts_player};
pub(crate) use npm::{NpmClient, PACKAGES_DIR, are_installed};
pub(crate) use socket::{AckResult, ConnectError, ConnectOptions, SocketClient, SocketEvent};
