//! The files of Swagger UI. The binary embeds its release archive, which is unpacked at the first request.

use std::collections::BTreeMap;
use std::io::Read as _;
use std::sync::LazyLock;

use axum::body::Bytes;
use flate2::bufread::DeflateDecoder;
use rawzip::{CompressionMethod, ZipArchive};
use utoipa_swagger_ui_vendored::SWAGGER_UI_VENDORED;

/// Replaces the archive's configuration. The default validator is a third-party service that would receive this server's
/// URL.
const INITIALIZER: &str = r##"window.onload = () => {
  window.ui = SwaggerUIBundle({
    "dom_id": "#swagger-ui",
    "url": "../api-docs.json",
    "deepLinking": true,
    "tryItOutEnabled": true,
    "validatorUrl": "none",
    "layout": "BaseLayout",
    "presets": [SwaggerUIBundle.presets.apis, SwaggerUIStandalonePreset],
    "plugins": [SwaggerUIBundle.plugins.DownloadUrl]
  })
}
"##;

static FILES: LazyLock<BTreeMap<String, Bytes>> = LazyLock::new(|| unpack().unwrap_or_default());

/// Returns a file's content type and contents.
pub(super) fn file(name: &str) -> Option<(&'static str, Bytes)> {
    let content_type = match name.rsplit_once('.')?.1 {
        "html" => "text/html",
        "css" => "text/css",
        "js" => "text/javascript",
        "png" => "image/png",
        _ => return None,
    };
    Some((content_type, FILES.get(name)?.clone()))
}

fn unpack() -> Result<BTreeMap<String, Bytes>, rawzip::Error> {
    let archive = ZipArchive::from_slice(SWAGGER_UI_VENDORED)?;
    let (mut entries, mut files) = (archive.entries(), BTreeMap::new());
    while let Some(entry) = entries.next_entry()? {
        let path = String::from(entry.file_path().try_normalize()?);
        let [_, "dist", name] = path.split('/').collect::<Vec<_>>()[..] else { continue };
        let (stored, mut bytes) = (archive.get_entry(entry.wayfinder())?.data(), Vec::new());
        if entry.compression_method() == CompressionMethod::DEFLATE {
            DeflateDecoder::new(stored).read_to_end(&mut bytes)?;
        } else {
            bytes.extend_from_slice(stored);
        }
        files.insert(name.to_owned(), bytes.into());
    }
    files.insert("swagger-initializer.js".to_owned(), INITIALIZER.into());
    Ok(files)
}
