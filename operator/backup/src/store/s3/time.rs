//! Reads the store's own clock from an answer, which the SDK does not show.

use std::sync::{Arc, OnceLock};

use aws_sdk_s3::{
    config::{ConfigBag, Intercept, RuntimeComponents, interceptors::BeforeDeserializationInterceptorContextRef},
    error::BoxError,
};
use jiff::Timestamp;

use super::S3;
use crate::store::{StoreError, connector::parse_date};

/// Keeps the `Date` of the first answer. One of a later attempt would be no nearer to a listing that was made before.
#[derive(Clone, Debug, Default)]
struct DateReader(Arc<OnceLock<Timestamp>>);

impl Intercept for DateReader {
    fn name(&self) -> &'static str {
        "DateReader"
    }

    fn read_before_deserialization(
        &self,
        context: &BeforeDeserializationInterceptorContextRef<'_>,
        _components: &RuntimeComponents,
        _config: &mut ConfigBag,
    ) -> Result<(), BoxError> {
        let date = context.response().headers().get("date");
        if let Some(time) = date.and_then(parse_date) {
            let _first_wins = self.0.set(time);
        }
        Ok(())
    }
}

impl S3 {
    pub(super) async fn request_date(&self) -> Result<Option<Timestamp>, StoreError> {
        let reader = DateReader::default();
        let request = self.client.list_objects_v2().bucket(&self.bucket.name).prefix(&self.bucket.prefix).max_keys(1);
        let answer = request.customize().interceptor(reader.clone()).send().await;
        answer.map_err(|error| self.classify("LIST", &self.bucket.prefix, error))?;
        Ok(reader.0.get().copied())
    }
}
