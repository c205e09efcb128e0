//! Addresses of coordinators.

/// Checks the "host:port" of a setting.
///
/// # Errors
/// Returns what is expected if `text` has another form.
pub fn parse_address(text: &str) -> Result<String, String> {
    let (host, port) = text.rsplit_once(':').ok_or("expected host:port")?;
    let port: u16 = port
        .parse()
        .map_err(|_| format!("port {port:?} is not a number from 1 to 65535"))?;
    if host.is_empty()
        || port == 0
        || host.contains(['/', '@'])
        || host.contains(char::is_whitespace)
    {
        return Err("expected host:port, without a scheme or path".into());
    }
    Ok(text.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_has_a_host_and_a_port() {
        for text in ["a:1", "neap.svc:9700", "[::1]:65535"] {
            assert_eq!(parse_address(text).unwrap(), text);
        }
        for text in ["a", "a:0", "a:65536", ":1", "https://a:1", "u@a:1", "a b:1"] {
            assert!(parse_address(text).is_err(), "{text}");
        }
    }
}
