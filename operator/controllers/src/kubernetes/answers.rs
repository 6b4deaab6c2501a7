//! What an error of the API server proves. A policy or a webhook chooses its own status code, so the code alone proves little.

use kube::core::Status;

/// The API server puts one of these phrases into each denial.
const OF_ADMISSION: [&str; 2] = ["admission webhook ", "ValidatingAdmissionPolicy "];

/// Whether an admission policy or a webhook has denied the request.
#[must_use]
pub fn is_denial(status: &Status) -> bool {
    OF_ADMISSION.iter().any(|phrase| status.message.contains(phrase))
}

/// Whether the object does not exist.
#[must_use]
pub fn is_gone(status: &Status) -> bool {
    status.is_not_found() && !is_denial(status)
}

/// Whether the object was deleted or changed after it had been read, so that a watch is about to show its new state.
#[must_use]
pub fn is_gone_or_changed(status: &Status) -> bool {
    (status.is_not_found() || status.is_conflict()) && !is_denial(status)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_webhook_that_answers_with_404_or_409_has_refused_the_request() {
        for (reason, code) in [("NotFound", 404), ("Conflict", 409)] {
            assert!(is_gone_or_changed(&Status::failure("pods \"shop-0\"", reason).with_code(code)));
            let denial = Status::failure("admission webhook \"v.example\" denied the request", reason).with_code(code);
            assert!(!is_gone_or_changed(&denial) && !is_gone(&denial));
        }
    }
}
