//! Chooses the proxy for the API server by the rules of kubectl.
//!
//! The choice of the kube crate is replaced. It compares `NO_PROXY` with the address of the proxy instead of that of
//! the server, and it uses the proxy for loopback addresses, which are those of kind, k3d and minikube.

use http::Uri;
use kube::config::Kubeconfig;
use neap_connect::NoProxy;
use neap_console::error::CliError;

/// Returns `proxy-url` of the cluster of a context, or of the current one.
pub(crate) fn of_context(kubeconfig: &Kubeconfig, context: Option<&str>) -> Option<String> {
    let name = context.or(kubeconfig.current_context.as_deref())?;
    let mut contexts = kubeconfig.contexts.iter();
    let context = contexts.find(|context| context.name == name)?;
    let name = &context.context.as_ref()?.cluster;
    let mut clusters = kubeconfig.clusters.iter();
    let cluster = clusters.find(|cluster| cluster.name == *name)?;
    let url = cluster.cluster.as_ref()?.proxy_url.clone();
    url.filter(|url| !url.is_empty())
}

/// Returns the proxy for `server`: `proxy_url` in any case, or else that of the environment.
///
/// # Errors
/// The address of the proxy is invalid.
pub(crate) fn choose(
    server: &Uri,
    proxy_url: Option<String>,
    variable: impl Fn(&str) -> Option<String>,
) -> Result<Option<Uri>, CliError> {
    if let Some(url) = proxy_url {
        return parse("proxy-url", &url).map(Some);
    }
    let first_set = |names: [&str; 2]| {
        let mut values = names.into_iter().filter_map(&variable);
        values.find(|value| !value.is_empty())
    };
    let no_proxy = NoProxy::parse(&first_set(["NO_PROXY", "no_proxy"]).unwrap_or_default());
    let host = server.host().unwrap_or_default().to_ascii_lowercase();
    let is_direct = no_proxy.contains(&host, server.port_u16().or(Some(443)));
    let proxy = first_set(["HTTPS_PROXY", "https_proxy"]).filter(|_| !is_direct);
    proxy.map(|url| parse("HTTPS_PROXY", &url)).transpose()
}

/// The error does not repeat `url`, which may contain a password.
fn parse(source: &str, url: &str) -> Result<Uri, CliError> {
    let invalid = |what: String| {
        CliError::client(format!(
            "{source}: {what}; allowed: http://HOST:PORT, https://HOST:PORT or socks5://HOST:PORT"
        ))
    };
    let (scheme, rest) = url.split_once("://").unwrap_or(("http", url));
    let scheme = match scheme {
        "http" | "https" | "socks5" => scheme,
        // The client lets the proxy resolve names in any case.
        "socks5h" => "socks5",
        other => return Err(invalid(format!("the scheme {other:?} is not supported"))),
    };
    let url = format!("{scheme}://{rest}").parse::<Uri>();
    url.map_err(|error| invalid(error.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chosen(server: &str, proxy_url: Option<&str>, proxy: &str, exceptions: &str) -> String {
        let variable = |name: &str| match name {
            "https_proxy" => Some(proxy.to_owned()),
            "NO_PROXY" => Some(exceptions.to_owned()),
            _ => None,
        };
        match choose(
            &server.parse().unwrap(),
            proxy_url.map(Into::into),
            variable,
        ) {
            Ok(Some(proxy)) => proxy.to_string(),
            Ok(None) => "direct".to_owned(),
            Err(error) => error.to_string(),
        }
    }

    #[test]
    fn exceptions_apply_to_the_server() {
        for (server, exceptions, is_direct) in [
            ("https://api.corp.test", "proxy.test", false),
            ("https://API.corp.test", "corp.test:443", true),
            ("https://api.corp.test:6443", "api.corp.test:443", false),
            ("https://[fd00::1]:6443", "[fd00::1]:6443", true),
        ] {
            let expected = if is_direct {
                "direct"
            } else {
                "http://proxy.test:3128/"
            };
            let proxy = chosen(server, None, "proxy.test:3128", exceptions);
            assert_eq!(proxy, expected, "{server} with {exceptions:?}");
        }
    }

    #[test]
    fn the_proxy_of_the_kubeconfig_has_no_exceptions() {
        let bastion = Some("socks5h://localhost:1080");
        let proxy = chosen("https://127.0.0.1", bastion, "proxy.test:3128", "*");
        assert_eq!(proxy, "socks5://localhost:1080/");
    }

    #[test]
    fn an_invalid_proxy_is_refused_without_its_password() {
        let error = chosen("https://api.test", None, "ftp://ann:secret@proxy.test", "");
        assert!(
            error.starts_with("error: HTTPS_PROXY: the scheme \"ftp\" is not supported; allowed")
        );
        assert!(!error.contains("secret"), "{error}");
    }
}
