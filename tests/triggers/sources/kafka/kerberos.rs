//! Logins to real Kafka brokers with tickets of MIT Kerberos.

use std::path::PathBuf;
use std::process::Command;

use base64::prelude::{BASE64_STANDARD, Engine};
use neap_connect::AllowedHosts;
use neap_triggers::testing::{Process, host, program};
use serde_json::{Value, json};
use tempfile::NamedTempFile;

use crate::support::{Trigger, World, run, start, unused_address};

const CCACHE_DIRECTORY: &str = "/tmp/kerberos/ccache";

/// The KDC of `sources/kafka/kdc.sh`. It writes `krb5.conf` and `keytab` into the world's folder.
pub(crate) struct Kdc {
    _process: Process,
    directory: PathBuf,
    ccache: NamedTempFile,
}

impl Kdc {
    pub(crate) async fn start(world: &mut World) -> Self {
        let (address, mut command) = (unused_address(), Command::new("bash"));
        command
            .arg(std::fs::canonicalize("sources/kafka/kdc.sh").unwrap())
            .current_dir(&world.directory)
            .envs([
                ("HOST", address.ip().to_string()),
                ("PORT", address.port().to_string()),
            ]);
        world.config.identity_hosts = AllowedHosts::parse(&address.to_string());
        std::fs::create_dir_all(CCACHE_DIRECTORY).unwrap();
        world
            .config
            .shared_directories
            .push(CCACHE_DIRECTORY.into());
        Self {
            _process: start(&mut command, address).await,
            directory: world.directory.path().into(),
            ccache: NamedTempFile::new_in(CCACHE_DIRECTORY).unwrap(),
        }
    }

    fn run(&self, name: &str, arguments: &str) {
        run(Command::new(program(&[name]).unwrap())
            .args(arguments.split(' '))
            .current_dir(&self.directory)
            .envs([
                ("KRB5_CONFIG", "krb5.conf"),
                ("KRB5_KDC_PROFILE", "krb5.conf"),
            ])
            .env("KRB5CCNAME", self.ccache.path()));
    }

    /// Returns the fields that turn a login with a password into one with Kerberos. Its first KDC is down.
    pub(crate) fn login(&self) -> Value {
        let config = std::fs::read_to_string(self.directory.join("krb5.conf")).unwrap();
        let config = config.replace('{', &format!("{{\nkdc = {}", unused_address()));
        json!({"sasl": "gssapi", "@realm": "SHOP", "@kerberosConfig": config})
    }

    /// `trigger` reads 7 with a password.
    pub(crate) async fn check_logins(&self, trigger: &Trigger) {
        let trigger = trigger.with(self.login());
        let keytab = BASE64_STANDARD.encode(std::fs::read(self.directory.join("keytab")).unwrap());
        let ccache = json!({"@password": "", "@ccacheName": self.ccache.path().file_name().unwrap().to_str()});
        for (fields, error) in [
            (
                json!({"@password": "wrong"}),
                "login: the Kerberos KDC refused the login: the password or key is wrong",
            ),
            (
                json!({"@password": "wrong", "@username": "without-preauth"}),
                "another password",
            ),
            (json!({"@username": "nobody"}), "no such username"),
            (json!({"@username": "rc4"}), "no key for AES"),
            (json!({"@realm": "HOME"}), "each realm needs a kdc"),
            (
                json!({"@kerberosServiceName": "missing"}),
                "no principal kerberosServiceName/HOST",
            ),
            (
                json!({"@kerberosServiceName": "other"}),
                "SASL_AUTHENTICATION_FAILED",
            ),
            (
                json!({"@password": "", "@keytab": keytab}),
                "AES key of username@realm",
            ),
            (
                json!({"@password": "", "@keytab": keytab[..40]}),
                "content of a keytab",
            ),
            (
                json!({"@password": "", "@ccacheName": "../../krb5cc_0"}),
                "sharedDirectories",
            ),
            (ccache.clone(), "must have a ticket"),
        ] {
            trigger.fails(fields, error).await;
        }
        self.run("kinit", "-k -t keytab neap/scaler");
        let thief = json!({"@kerberosConfig": "[realms]\nSHOP = {\nkdc = thief.example.com\n}"});
        trigger
            .with(ccache.clone())
            .fails(thief, "own identity")
            .await;
        for fields in [
            ccache,
            json!({"@password": "", "@keytab": keytab, "@username": "neap/scaler"}),
            json!({"@username": "without-preauth"}),
            json!({"@realm": "OFFICE"}),
        ] {
            trigger.reads(fields, 7.0).await;
        }
        for cipher in ["aes128-sha1", "aes128-sha2", "aes256-sha2", "aes256-sha1"] {
            for service in ["krbtgt/SHOP", &format!("kafka/{}", host())] {
                self.run(
                    "kadmin.local",
                    &format!("setstr {service} session_enctypes {cipher}"),
                );
            }
            trigger.reads(json!({"@username": cipher}), 7.0).await;
        }
    }
}
