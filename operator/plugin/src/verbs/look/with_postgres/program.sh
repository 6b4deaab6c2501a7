#!/bin/sh
# Stands for pgherd's programs; see child.rs. The test harness has the standard output, so the program's own goes to descriptor 3.
export TEST_PROGRAM="$0" TEST_ARGUMENTS="$*"
exec "$TEST_BINARY" --exact verbs::look::with_postgres::child::on_request_be_a_program --ignored --nocapture 3>&1 >/dev/null
