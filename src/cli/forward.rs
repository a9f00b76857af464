//! Forwards a port of `dev` to a node that is running, for clients that know only one address.

use std::net::{SocketAddr, TcpListener as StdListener};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use tokio::net::{TcpListener, TcpStream};

use super::advice::for_listen_error;

/// Pause after a failure to accept, such as for lack of files.
const ACCEPT_DELAY: Duration = Duration::from_millis(100);

/// Listens until the process ends, and returns the address. `flag` is what sets its port.
pub(super) fn start(
    address: SocketAddr,
    flag: &str,
    nodes: Vec<SocketAddr>,
) -> Result<SocketAddr, String> {
    let started = || -> std::io::Result<SocketAddr> {
        let listener = StdListener::bind(address)?;
        listener.set_nonblocking(true)?;
        let bound = listener.local_addr()?;
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let listener = {
            let _entered = runtime.enter();
            TcpListener::from_std(listener)?
        };
        let thread = std::thread::Builder::new().name("forward".into());
        thread.spawn(move || runtime.block_on(accept(listener, nodes.into())))?;
        Ok(bound)
    };
    started().map_err(|it| format!("listen on {address}: {it}; {}", for_listen_error(&it, flag)))
}

async fn accept(listener: TcpListener, nodes: Arc<[SocketAddr]>) {
    // A client that polls must stay with its node, so all use one node for as long as it runs.
    let current = Arc::new(AtomicUsize::new(0));
    loop {
        let Ok((mut client, _)) = listener.accept().await else {
            tokio::time::sleep(ACCEPT_DELAY).await;
            continue;
        };
        let (nodes, current) = (nodes.clone(), current.clone());
        tokio::spawn(async move {
            let first = current.load(Ordering::Relaxed);
            for at in (first..first + nodes.len()).map(|at| at % nodes.len()) {
                let Ok(mut node) = TcpStream::connect(nodes[at]).await else { continue };
                current.store(at, Ordering::Relaxed);
                // Either side notices a failure itself.
                let _ = (client.set_nodelay(true), node.set_nodelay(true));
                let _ = tokio::io::copy_bidirectional(&mut client, &mut node).await;
                return;
            }
        });
    }
}
