//! Test clients that use only the public wire protocol, like real game clients.

mod address;
mod frames;
mod http;
mod npm;
mod socket;

pub(crate) use address::CLIENTS;
pub(crate) use http::{Answer, Http, NoAnswer};
pub(crate) use npm::{Npm, PACKAGES, are_installed};
pub(crate) use socket::{Dial, Event, NotIn, Said, Socket};
