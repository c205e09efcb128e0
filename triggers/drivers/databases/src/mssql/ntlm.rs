//! The login of a Windows account with NTLMv2, which `sspi` computes.

use neap_connect::{FieldError, PollError};
use sspi::{
    AuthIdentityBuffers, BufferType, ClientRequestFlags, DataRepresentation, NTLM_HASH_PREFIX,
    Ntlm, SecurityBuffer, Sspi, SspiImpl,
};

use super::responses::SOURCE_NAME;

pub(super) struct WindowsLogin {
    ntlm: Box<Ntlm>,
    account: Option<AuthIdentityBuffers>,
}

impl WindowsLogin {
    pub(super) fn new(domain: &str, user: &str, password: &str) -> Result<Self, FieldError> {
        // sspi would read the rest as a hash, and can panic if that is not ASCII.
        if password.starts_with(NTLM_HASH_PREFIX) {
            let allowed = format!("it must not begin with {NTLM_HASH_PREFIX} in a Windows login");
            return Err(FieldError::redacted("password", allowed));
        }
        Ok(Self {
            ntlm: Box::new(Ntlm::new()),
            account: Some(AuthIdentityBuffers::from_utf8(user, domain, password)),
        })
    }

    /// Returns the next message to the server. For the first one, `challenge` is empty.
    pub(super) fn answer(&mut self, challenge: Vec<u8>) -> Result<Vec<u8>, PollError> {
        let mut input = [SecurityBuffer::new(challenge, BufferType::Token)];
        let mut output = [SecurityBuffer::new(Vec::new(), BufferType::Token)];
        let mut step = self
            .ntlm
            .initialize_security_context()
            .with_credentials_handle(&mut self.account)
            .with_context_requirements(ClientRequestFlags::CONFIDENTIALITY)
            .with_target_data_representation(DataRepresentation::Native)
            .with_input(&mut input)
            .with_output(&mut output);
        SspiImpl::initialize_security_context_impl(&mut *self.ntlm, &mut step)
            .and_then(|mut pending| pending.resolve_to_result())
            // The error may quote the server.
            .map_err(|_| {
                PollError::invalid(SOURCE_NAME, "its NTLM challenge cannot be answered")
            })?;
        Ok(std::mem::take(&mut output[0].buffer))
    }
}
