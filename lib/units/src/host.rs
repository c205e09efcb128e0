//! Names of hosts in HTTP requests, routes and addresses.

use std::borrow::Cow;

/// Returns the name without port and brackets, in lower case.
pub fn host_name(host: &str) -> Cow<'_, str> {
    let name = strip_port(host);
    if name.bytes().any(|byte| byte.is_ascii_uppercase()) {
        Cow::Owned(name.to_ascii_lowercase())
    } else {
        Cow::Borrowed(name)
    }
}

fn strip_port(host: &str) -> &str {
    if let Some(bracketed) = host.strip_prefix('[') {
        return match bracketed.split_once(']') {
            Some((address, port)) if port.is_empty() || port.starts_with(':') => address,
            _ => host,
        };
    }
    match host.split_once(':') {
        // More than one colon: an IPv6 address without brackets.
        Some((name, port)) if !port.contains(':') => name,
        _ => host,
    }
}

/// Splits `NAME.NAMESPACE[.svc[.DOMAIN]]`, the DNS name of a Service, into its name, its namespace and the domain.
///
/// Returns `None` for other forms. One of them is `NAME.NAMESPACE.`, which is absolute and so outside the cluster.
pub fn split_service_host(host: &str) -> Option<(&str, &str, Option<&str>)> {
    let mut labels = host.splitn(4, '.');
    let (name, namespace) = (labels.next()?, labels.next()?);
    matches!(labels.next(), None | Some("svc")).then(|| (name, namespace, labels.next()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_have_no_port_no_brackets_and_lower_case() {
        for (host, name) in [
            ("example.com", "example.com"),
            ("Example.COM:8080", "example.com"),
            ("[2001:DB8::1]", "2001:db8::1"),
            ("[2001:db8::1]:80", "2001:db8::1"),
            ("2001:db8::1", "2001:db8::1"),
            ("[::1", "[::1"),
            ("", ""),
            (":80", ""),
        ] {
            assert_eq!(host_name(host), name, "{host}");
        }
    }

    #[test]
    fn only_svc_may_follow_the_namespace_of_a_service() {
        for (host, expected) in [
            ("a.b", Some(("a", "b", None))),
            ("a.b.svc", Some(("a", "b", None))),
            ("a.b.svc.c.d", Some(("a", "b", Some("c.d")))),
            ("a", None),
            ("a.b.", None),
            ("a.example.com", None),
        ] {
            assert_eq!(split_service_host(host), expected, "{host}");
        }
    }
}
