//! Regions and their hosts.

use crate::field_error::FieldError;
use crate::network::Network;

/// The name of a region.
#[derive(Clone, Debug)]
pub struct Region(pub(super) String);

impl Region {
    /// Returns the region `name`, or that of the coordinator if it is empty.
    ///
    /// # Errors
    /// If there is none, or it is not one label of a host name.
    pub fn new(name: &str, network: &Network) -> Result<Self, FieldError> {
        let allowed = "it must be a region such as eu-west-1";
        let name = match (name, network.environment().get("AWS_REGION")) {
            ("", None) => return Err(FieldError::missing("awsRegion", allowed)),
            ("", Some(name)) | (name, _) => name,
        };
        if !name
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
        {
            return Err(FieldError::redacted("awsRegion", allowed));
        }
        Ok(Self(name.to_owned()))
    }

    /// Returns whether the name has the form of AWS's regions. Others lead to hosts of customers:
    /// `sts.s3-eu-west-1.amazonaws.com` is a bucket.
    pub(super) fn is_of_aws(&self) -> bool {
        let is_word = |word: &&str| word.bytes().all(|byte| byte.is_ascii_lowercase());
        let parts: Vec<&str> = self.0.split('-').collect();
        parts.split_last().is_some_and(|(number, words)| {
            number.parse::<u8>().is_ok() && words.len() >= 2 && words.iter().all(is_word)
        })
    }

    /// Returns the public host of a service.
    #[must_use]
    pub fn host(&self, prefix: &str) -> String {
        format!("{prefix}.{}.{}", self.0, self.domain())
    }

    /// Returns the hosts of a service, with its FIPS and VPC endpoints, for [`Network::recipients`].
    pub(super) fn all_hosts(&self, prefix: &str) -> String {
        let (region, domain) = (&self.0, self.domain());
        format!(
            "{prefix}.{region}.{domain}, {prefix}-fips.{region}.{domain}, *.{prefix}.{region}.vpce.{domain}"
        )
    }

    fn domain(&self) -> &'static str {
        match self.0.split('-').next() {
            Some("cn") => "amazonaws.com.cn",
            Some("eusc") => "amazonaws.eu",
            _ => "amazonaws.com",
        }
    }
}
