//! Regions and their hosts.

use crate::field_error::FieldError;
use crate::network::Network;

/// Regions that share their domains.
struct Partition {
    /// What the names of its regions begin with.
    start: &'static str,
    domain: &'static str,
    dual_stack_domain: &'static str,
}

const fn partition(
    start: &'static str,
    domain: &'static str,
    dual_stack_domain: &'static str,
) -> Partition {
    Partition {
        start,
        domain,
        dual_stack_domain,
    }
}

/// GovCloud has these domains too.
static COMMERCIAL: Partition = partition("", "amazonaws.com", "api.aws");
static OTHERS: [Partition; 6] = [
    partition("cn-", "amazonaws.com.cn", "api.amazonwebservices.com.cn"),
    partition("eusc-", "amazonaws.eu", "api.amazonwebservices.eu"),
    partition("eu-isoe-", "cloud.adc-e.uk", "api.cloud-aws.adc-e.uk"),
    partition("us-iso-", "c2s.ic.gov", "api.aws.ic.gov"),
    partition("us-isob-", "sc2s.sgov.gov", "api.aws.scloud"),
    partition("us-isof-", "csp.hci.ic.gov", "api.aws.hci.ic.gov"),
];

/// Which of a service's hosts is meant.
#[derive(Clone, Copy, Default)]
pub(super) struct Variant {
    pub(super) fips: bool,
    pub(super) dual_stack: bool,
}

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
        let variable = |name| network.environment().get(name);
        let name = match (
            name,
            variable("AWS_REGION").or(variable("AWS_DEFAULT_REGION")),
        ) {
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
        self.host_of(prefix, Variant::default())
    }

    /// Follows the endpoint rules of AWS's SDKs, which have exceptions for some services.
    pub(super) fn host_of(&self, prefix: &str, variant: Variant) -> String {
        let (region, partition) = (&self.0, self.partition());
        // In GovCloud, most ordinary hosts comply with FIPS.
        let complies = region.starts_with("us-gov-")
            && match prefix {
                "monitoring" => true,
                "secretsmanager" => false,
                _ => !variant.dual_stack,
            };
        let fips = if variant.fips && !complies {
            "-fips"
        } else {
            ""
        };
        let (prefix, domain) = match (prefix, partition.start, variant.fips) {
            _ if !variant.dual_stack => (prefix, partition.domain),
            ("secretsmanager", "", _) | ("secretsmanager", "cn-", false) => {
                (prefix, partition.domain)
            }
            ("streams.dynamodb", "" | "cn-", _) => {
                ("streams-dynamodb", partition.dual_stack_domain)
            }
            _ => (prefix, partition.dual_stack_domain),
        };
        format!("{prefix}{fips}.{region}.{domain}")
    }

    /// Returns the hosts of a service, with its FIPS, dual-stack and VPC endpoints, for [`Network::recipients`].
    pub(super) fn all_hosts(&self, prefix: &str) -> String {
        let (region, domain) = (&self.0, self.partition().domain);
        let dual_stack = [false, true].map(|fips| {
            self.host_of(
                prefix,
                Variant {
                    fips,
                    dual_stack: true,
                },
            )
        });
        format!(
            "{prefix}.{region}.{domain}, {prefix}-fips.{region}.{domain}, *.{prefix}.{region}.vpce.{domain}, {}",
            dual_stack.join(",")
        )
    }

    fn partition(&self) -> &'static Partition {
        let has_region = |partition: &&Partition| self.0.starts_with(partition.start);
        OTHERS.iter().find(has_region).unwrap_or(&COMMERCIAL)
    }
}
