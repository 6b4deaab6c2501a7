//! From the SDK's errors to [`StoreError`].

use std::error::Error;

use aws_sdk_s3::error::{ProvideErrorMetadata, SdkError};
use aws_smithy_runtime_api::client::orchestrator::HttpResponse;

use super::{S3, identity::IdentityError};
use crate::store::{
    StoreError,
    classify::{classify_answer, classify_silence, find_cause},
    secret_files::CredentialsFileError,
};

/// The HTTP status of the store's answer, if it answered.
pub(super) fn status<E>(error: &SdkError<E, HttpResponse>) -> Option<u16> {
    error.raw_response().map(|response| response.status().as_u16())
}

impl S3 {
    /// Tells what went wrong.
    pub(super) fn classify<E>(&self, verb: &'static str, key: &str, error: SdkError<E, HttpResponse>) -> StoreError
    where
        E: ProvideErrorMetadata + Error + Send + Sync + 'static,
    {
        let (request, status) = (self.bucket.request(verb, key), status(&error));
        if let (SdkError::ServiceError(context), Some(status)) = (&error, status) {
            return classify_answer(request, status, context.err().code(), context.err().message());
        }
        if let Some(file) = find_cause::<CredentialsFileError>(&error) {
            return file.to_store_error();
        }
        if let Some(error) = find_cause::<IdentityError>(&error) {
            return error.clone().into();
        }
        classify_silence(request, status, error)
    }
}
