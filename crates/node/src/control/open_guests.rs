//! Finds out for `config check` whether a node without `GUEST_AUTH` would refuse to start because of open guests. The
//! running node, which may be of the previous release, has its data directory locked, and so is asked for the records.

use std::error::Error;
use std::io;
use std::path::Path;
use std::time::Duration;

use hyper::Method;
use serde_json::Value;
use serverv2_config::{GuestAuth, Settings};
use serverv2_machine::{MemoryRecords, Records as _, is_about_guests, is_open_guest};
use serverv2_stores::accounts::open_guests::OpenGuestsExist;
use serverv2_stores::accounts::postgres::preflight::{self, NodeData};
use tokio::task::spawn_blocking;
use tracing::warn;

use super::client::ControlClient;
use crate::server::node_data;

/// Timeout for each response of the running node. It takes a snapshot before it sends a backup.
const NODE_TIMEOUT: Duration = Duration::from_secs(60);

/// Returns the reason for which a node would not start, and logs a warning on this thread if that cannot be known.
pub async fn refusal(settings: &Settings) -> Option<String> {
    if settings.auth.guests != GuestAuth::Unset {
        return None;
    }
    let target = settings.database.target.as_ref();
    let count = if node_data(settings) == NodeData::Present {
        let records = records_about_guests(&settings.data_dir).await.inspect_err(|error| {
            warn!(%error, "guests without a token could not be counted: run this command while the node is running");
        });
        let records = records.ok()??;
        match target {
            Some(target) => preflight::open_guests(target, &records).await?,
            None => {
                let guests = records.players().filter(|it| !it.is_registered());
                guests.filter(|it| is_open_guest(&records, it.id)).count() as u64
            }
        }
    } else {
        preflight::guests_to_adopt(target?).await?
    };
    (count > 0).then(|| OpenGuestsExist(count).to_string())
}

/// Reads the running node's records through a backup, which every release offers. Returns `None` if the node knows that it
/// has no open guests.
async fn records_about_guests(dir: &Path) -> Result<Option<MemoryRecords>, Box<dyn Error>> {
    let mut node = ControlClient::connect(dir).await?;
    let overview: Value = node.request(Method::GET, "/v1/overview", &(), NODE_TIMEOUT).await?;
    if overview["players"]["openGuests"] == 0 {
        return Ok(None);
    }
    let (input, mut output) = io::pipe()?;
    let reading = spawn_blocking(move || serverv2_raft::read_records(input, is_about_guests));
    node.download("/v1/backup", &mut output, NODE_TIMEOUT, drop).await?;
    drop(output);
    Ok(Some(reading.await??))
}
