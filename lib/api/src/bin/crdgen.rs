//! Writes the custom resource definitions into the chart.
//!
//! Usage: `cargo run -p neap-api --bin crdgen [CHART]`. The default is the chart in this checkout.

use std::error::Error;
use std::path::PathBuf;

fn main() -> Result<(), Box<dyn Error>> {
    let chart = match std::env::args_os().nth(1) {
        Some(directory) => PathBuf::from(directory),
        None => PathBuf::from(
            std::env::var_os("CARGO_MANIFEST_DIR")
                .ok_or("without cargo, pass the directory as an argument")?,
        )
        .join("../../charts/neap"),
    };
    for file in neap_api::crd::files()? {
        let directory = chart.join(file.folder);
        std::fs::create_dir_all(&directory)?;
        let path = directory.join(&file.name);
        std::fs::write(&path, &file.yaml)?;
        println!("{} {} bytes", path.display(), file.yaml.len());
    }
    Ok(())
}
