//! Parses certificates and keys in PEM or DER format, and recognises other formats in order to say how to convert them.
//!
//! PEM is accepted as editors and shells leave it: in any Unicode encoding, indented, or joined without line ends.
//! Unlike the parser of rustls, this one never skips a damaged section.

use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use x509_cert::der::asn1::AnyRef;
use x509_cert::der::{Decode as _, Reader as _, SliceReader};

use super::legacy::Parts;
use crate::text;

const BEGIN: &str = "-----BEGIN ";
const DASHES: &str = "-----";
/// Maximum length of a section's label. Errors quote labels, and must never quote a key.
const LABEL_BYTES_MAX: usize = 40;
/// First byte of every DER file.
const SEQUENCE: u8 = 0x30;
/// Version and start of the contents of a PKCS#12 archive.
const PKCS_12: &[u8] = b"\x02\x01\x03\x30";
/// Object identifier of PKCS#7 signed data.
const PKCS_7: &[u8] = b"\x2a\x86\x48\x86\xf7\x0d\x01\x07\x02";
/// Prefix of the object identifiers for password-based encryption.
const PKCS_5: &[u8] = b"\x2a\x86\x48\x86\xf7\x0d\x01\x05";
const JAVA_KEY_STORE: &[u8] = b"\xfe\xed\xfe\xed";

const CONVERT_PKCS_7: &str = "it is a PKCS#7 bundle: convert it with `openssl pkcs7 -print_certs -in FILE -out NEW`, \
    adding `-inform DER` for a binary file";
const CONVERT_PKCS_12: &str =
    "it is a PKCS#12 archive: convert it with `openssl pkcs12 -nodes -in FILE -out NEW`";

/// The contents of a file.
#[derive(Default)]
pub(super) struct Contents {
    pub(super) certificates: Vec<CertificateDer<'static>>,
    /// The first unencrypted key.
    pub(super) key: Option<PrivateKeyDer<'static>>,
    pub(super) has_encrypted_key: bool,
    /// The labels of all PEM sections.
    pub(super) labels: Vec<String>,
}

/// Parses a whole file.
pub(super) fn parse(bytes: &[u8]) -> Result<Contents, String> {
    let has_der_marker = |prefix_len: usize, marker: &[u8]| {
        bytes.first() == Some(&SEQUENCE) && contains(&bytes[..bytes.len().min(prefix_len)], marker)
    };
    if has_der_marker(8, PKCS_12) {
        return Err(CONVERT_PKCS_12.to_owned());
    }
    if has_der_marker(16, PKCS_7) {
        return Err(CONVERT_PKCS_7.to_owned());
    }
    if has_der_marker(18, PKCS_5) {
        return Ok(Contents { has_encrypted_key: true, ..Contents::default() });
    }
    if bytes.starts_with(JAVA_KEY_STORE) {
        return Err("it is a Java key store: export its contents in PEM format".to_owned());
    }
    // PEM is ASCII, so this decodes every Unicode encoding, even a mixture of them, and drops byte order marks.
    let ascii: String = bytes
        .iter()
        .filter(|byte| matches!(**byte, 1..=127))
        .map(|byte| char::from(*byte))
        .collect();
    if bytes.first() == Some(&SEQUENCE) && !ascii.contains(BEGIN) {
        return der(bytes);
    }
    pem(&ascii)
}

pub(super) fn contains(bytes: &[u8], part: &[u8]) -> bool {
    memchr::memmem::find(bytes, part).is_some()
}

fn der(bytes: &[u8]) -> Result<Contents, String> {
    let damaged = |_: x509_cert::der::Error| "its DER data is truncated or damaged".to_owned();
    let mut contents = Contents::default();
    let mut reader = SliceReader::new(bytes).map_err(damaged)?;
    while !reader.is_finished() {
        let element = reader.tlv_bytes().map_err(damaged)?;
        if Parts::parse(element).is_some() {
            contents.certificates.push(CertificateDer::from(element.to_vec()));
        } else if let Ok(key) = PrivateKeyDer::try_from(element) {
            contents.key.get_or_insert_with(|| key.clone_key());
        } else {
            return Err("its DER data is neither a certificate nor a private key".to_owned());
        }
    }
    Ok(contents)
}

fn pem(ascii: &str) -> Result<Contents, String> {
    let normalised = text::file::normalise(ascii);
    let lines = normalised
        .split('\n')
        .map(|line| if line.trim_start().starts_with('#') { "" } else { line });
    let text = lines.collect::<Vec<_>>().join("\n");
    let line_at = |offset: usize| text[..offset].matches('\n').count() + 1;
    let mut contents = Contents::default();
    let mut offset = 0;
    loop {
        let rest = &text[offset..];
        let (between, section) = rest.split_at(rest.find(BEGIN).unwrap_or(rest.len()));
        if section.is_empty()
            && offset == 0
            && !between.contains("BEGIN ")
            && !between.contains("-END ")
        {
            // This is not PEM at all.
            return Ok(contents);
        }
        if let Some(at) = remains_of_section(between, section.is_empty()) {
            return Err(format!(
                "line {} is part of a damaged section: copy the file again, and check that each section is in PEM \
                 format and starts with `-----BEGIN`",
                line_at(offset + at)
            ));
        }
        offset += between.len();
        let Some(section) = section.strip_prefix(BEGIN) else { return Ok(contents) };
        let length = add_section(&mut contents, section)
            .map_err(|reason| format!("line {}: {reason}", line_at(offset)))?;
        offset += BEGIN.len() + length;
    }
}

/// Finds the remains of a section in the text outside sections: a damaged marker, binary data, or the start of a
/// marker at the end of the file.
fn remains_of_section(between: &str, is_last: bool) -> Option<usize> {
    let markers = ["-END ", "-BEGIN", "BEGIN CERTIFICATE", "END CERTIFICATE", "\u{2}", "\u{6}"];
    let last_line = between.rsplit('\n').next().unwrap_or_default().trim_start();
    let is_truncated = is_last && !last_line.is_empty() && BEGIN.starts_with(last_line);
    let found = markers.into_iter().filter_map(|marker| between.find(marker)).min();
    found.or_else(|| is_truncated.then_some(between.len()))
}

/// Parses the section that follows [`BEGIN`], and returns its length.
fn add_section(contents: &mut Contents, section: &str) -> Result<usize, String> {
    let is_label = |label: &str| label.len() <= LABEL_BYTES_MAX && !label.contains('\n');
    let Some((label, rest)) = section.split_once(DASHES).filter(|(label, _)| is_label(label))
    else {
        return Err("the BEGIN line is truncated or damaged: copy the file again".to_owned());
    };
    let end = format!("{DASHES}END {label}{DASHES}");
    let Some((body, _)) = rest.split_once(end.as_str()).filter(|(body, _)| !body.contains(DASHES))
    else {
        return Err(format!(
            "the {label} is truncated, as it has no END line: copy the file again"
        ));
    };
    // Environment variables and JSON leave line ends as `\n`.
    let base64: String = body.replace("\\n", " ").split_whitespace().collect();
    let canonical_pem =
        |label: &str| format!("{BEGIN}{label}{DASHES}\n{base64}\n{DASHES}END {label}{DASHES}\n");
    let damaged = || format!("the {label} is truncated or damaged: copy the file again");
    let is_complete = |der: &[u8]| AnyRef::from_der(der).is_ok();
    match label {
        "CERTIFICATE" | "X509 CERTIFICATE" => {
            let found = CertificateDer::from_pem_slice(canonical_pem("CERTIFICATE").as_bytes());
            let found = found.ok().filter(|found| is_complete(found.as_ref()));
            contents.certificates.push(found.ok_or_else(damaged)?);
        }
        _ if label == "ENCRYPTED PRIVATE KEY" || body.contains("4,ENCRYPTED") => {
            contents.has_encrypted_key = true;
        }
        "PRIVATE KEY" | "RSA PRIVATE KEY" | "EC PRIVATE KEY" => {
            let found = PrivateKeyDer::from_pem_slice(canonical_pem(label).as_bytes());
            let found =
                found.ok().filter(|found| is_complete(found.secret_der())).ok_or_else(damaged)?;
            contents.key.get_or_insert(found);
        }
        "PKCS7" => return Err(CONVERT_PKCS_7.to_owned()),
        "TRUSTED CERTIFICATE" => {
            return Err(
                "OpenSSL's trust settings are not supported: remove them with `openssl x509 -in FILE -out NEW`"
                    .to_owned(),
            );
        }
        // Such as the parameters that OpenSSL writes before a key.
        _ => {}
    }
    contents.labels.push(label.to_owned());
    Ok(label.len() + DASHES.len() + body.len() + end.len())
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, KeyPair};

    use super::*;

    fn certificate() -> rcgen::Certificate {
        CertificateParams::default().self_signed(&KeyPair::generate().unwrap()).unwrap()
    }

    fn count(bytes: &[u8]) -> Option<usize> {
        parse(bytes).ok().map(|contents| contents.certificates.len())
    }

    #[test]
    fn chain_is_read_in_full_however_it_was_saved() {
        let (one, two) = (certificate(), certificate());
        let (first, second) = (one.pem(), two.pem());
        let both = format!("{first}{second}");
        let utf_16: Vec<u8> = second.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in [
            both.replace('\n', "\r\n").into_bytes(),
            both.replace('\n', "\n    ").into_bytes(),
            both.replace('\n', "\\n").into_bytes(),
            both.replace('\n', " ").into_bytes(),
            format!("{}{second}", first.trim_end()).into_bytes(),
            format!("\u{feff}{first}\u{feff}{second}").into_bytes(),
            format!("subject=CN = a\n{first}# {BEGIN}CERTIFICATE{DASHES}\n{second}").into_bytes(),
            [first.as_bytes(), utf_16.as_slice()].concat(),
            [one.der().to_vec(), two.der().to_vec()].concat(),
        ] {
            assert_eq!(count(&bytes), Some(2), "{}", String::from_utf8_lossy(&bytes));
        }
    }

    #[test]
    fn damaged_chain_is_never_read_in_part() {
        let (first, two) = (certificate().pem(), certificate());
        let second = two.pem();
        for length in 1..second.trim_end().len() {
            assert_eq!(count(format!("{first}{}", &second[..length]).as_bytes()), None, "{length}");
        }
        let lines: Vec<&str> = second.lines().collect();
        for missing_line in 0..lines.len() {
            let rest = [&lines[..missing_line], &lines[missing_line + 1..]].concat().join("\n");
            assert_eq!(count(format!("{first}{rest}\n{first}").as_bytes()), None, "{missing_line}");
        }
        assert_eq!(count(&[first.into_bytes(), two.der().to_vec()].concat()), None);
    }
}
