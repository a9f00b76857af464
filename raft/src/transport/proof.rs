//! Proofs of the cluster secret, for the peer handshake.
//!
//! Under TLS with a throwaway certificate, a proof covers the session's binding. Whoever terminates TLS between two
//! nodes has a different session with each, and so cannot pass their proofs on.

use hmac::{Hmac, KeyInit as _, Mac as _};
use sha2::Sha256;

use super::tls::ChannelBinding;

/// Nodes recognise this rejection by its text, including those from other builds. Do not change it.
pub(crate) const WRONG_SECRET: &str = "the secret does not match";

/// Creates and verifies the proofs of one connection.
pub(super) struct Prover(Hmac<Sha256>);

impl Prover {
    pub(super) fn new(secret: &[u8], binding: Option<&ChannelBinding>) -> Self {
        let mut mac = Hmac::new_from_slice(secret).expect("HMAC accepts keys of any length");
        if let Some(binding) = binding {
            // No side starts like this label, so a bound proof is never valid as an unbound one.
            mac.update(b"tls");
            mac.update(binding);
        }
        Self(mac)
    }

    pub(super) fn proof(&self, side: &str, hello: &[u8], welcome: &[u8]) -> [u8; 32] {
        self.mac(side, hello, welcome).finalize().into_bytes().into()
    }

    pub(super) fn verify(
        &self,
        side: &str,
        hello: &[u8],
        welcome: &[u8],
        proof: &[u8],
    ) -> Result<(), String> {
        self.mac(side, hello, welcome).verify_slice(proof).map_err(|_| WRONG_SECRET.to_owned())
    }

    fn mac(&self, side: &str, hello: &[u8], welcome: &[u8]) -> Hmac<Sha256> {
        self.0.clone().chain_update(side).chain_update(hello).chain_update(welcome)
    }
}

#[cfg(test)]
mod tests {
    use super::super::handshake::{self, PeerRole};
    use super::super::testing::test_identity;
    use super::super::tls::Channel;
    use crate::state::SharedState;

    #[tokio::test]
    async fn handshake_succeeds_only_within_one_tls_session() {
        let [caller, callee] = [1, 2].map(|node| test_identity(node, SharedState::default()));
        let (one, other) = (Some([1; 32]), Some([2; 32]));
        for (near_binding, far_binding) in [(one, one), (one, other), (one, None), (None, one)] {
            let (near, far) = tokio::io::duplex(4096);
            let mut near = Channel { binding: near_binding, ..Channel::plaintext(Box::new(near)) };
            let mut far = Channel { binding: far_binding, ..Channel::plaintext(Box::new(far)) };
            let (connected, accepted) = tokio::join!(
                handshake::connect(&mut near, &caller, 2, PeerRole::Member, &[]),
                handshake::accept(&mut far, &callee),
            );
            let is_same = near_binding == far_binding;
            assert_eq!((connected.is_ok(), accepted.is_ok()), (is_same, is_same), "{connected:?}");
        }
    }
}
