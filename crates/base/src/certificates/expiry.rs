//! Validity periods of the certificates that this process presents, for warnings and metrics.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use tokio_rustls::rustls::pki_types::CertificateDer;
use x509_cert::Certificate;
use x509_cert::der::Decode as _;

use super::identity::names_issuer;

/// Maximum time before expiry at which a renewal counts as overdue, in seconds.
const OVERDUE_MAX_S: u64 = 30 * 24 * 3600;

/// The loaded certificates by purpose.
static IN_USE: Mutex<BTreeMap<&'static str, Weak<dyn Expiring>>> = Mutex::new(BTreeMap::new());

/// Validity period of a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Validity {
    /// Start, in seconds since the Unix epoch.
    pub not_before: u64,
    /// End, in seconds since the Unix epoch.
    pub not_after: u64,
}

impl Validity {
    fn of_certificate(certificate: &CertificateDer<'_>) -> Option<Self> {
        let validity =
            Certificate::from_der(certificate).ok()?.tbs_certificate().validity().to_owned();
        Some(Self {
            not_before: validity.not_before.to_unix_duration().as_secs(),
            not_after: validity.not_after.to_unix_duration().as_secs(),
        })
    }

    /// Returns the period that ends first on the path from a chain's first certificate to one of the CAs.
    pub(super) fn of_chain(
        chain: &[CertificateDer<'_>],
        cas: &[CertificateDer<'_>],
    ) -> Option<Self> {
        let issuers = chain.windows(2).take_while(|pair| names_issuer(&pair[0], &pair[1])).count();
        let path = chain.get(..=issuers)?;
        let last = path.last()?;
        // A CA may be listed both before and after its renewal.
        let cas = cas.iter().filter(|ca| names_issuer(last, ca)).filter_map(Self::of_certificate);
        let ca = cas.max_by_key(|it| it.not_after);
        path.iter().filter_map(Self::of_certificate).chain(ca).min_by_key(|it| it.not_after)
    }

    /// Whether less than a quarter of the lifetime, and less than 30 days, is left. ACME clients and cert-manager renew
    /// a certificate when a third is left.
    pub(super) fn is_renewal_overdue(self, now: u64) -> bool {
        let lifetime = self.not_after.saturating_sub(self.not_before);
        self.not_after.saturating_sub(now) < (lifetime / 4).clamp(1, OVERDUE_MAX_S)
    }
}

/// Certificates that may be replaced while they are in use.
pub(super) trait Expiring: Send + Sync {
    /// Returns the validity period of the current files.
    fn validity(&self) -> Option<Validity>;
}

/// Includes certificates in [`in_use`] for as long as they exist.
pub(super) fn register<T: Expiring + 'static>(purpose: &'static str, certificates: &Arc<T>) {
    let weak: Weak<T> = Arc::downgrade(certificates);
    IN_USE.lock().insert(purpose, weak);
}

/// Returns the validity periods of the certificates that this process presents, by purpose: `public` or `peer`. Checks
/// the files for changes first.
pub fn in_use() -> Vec<(&'static str, Validity)> {
    let all = IN_USE.lock().clone();
    all.into_iter().filter_map(|(purpose, it)| Some((purpose, it.upgrade()?.validity()?))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn renewal_is_overdue_in_proportion_to_the_lifetime() {
        for (lifetime, left, is_overdue) in [
            (24, 8, false),
            (24, 5, true),
            (90 * 24, 29 * 24, false),
            (90 * 24, 22 * 24, true),
            (3650 * 24, 31 * 24, false),
            (3650 * 24, 29 * 24, true),
        ] {
            let validity = Validity { not_before: 0, not_after: lifetime * 3600 };
            let now = (lifetime - left) * 3600;
            assert_eq!(validity.is_renewal_overdue(now), is_overdue, "{left} of {lifetime} h");
        }
    }
}
