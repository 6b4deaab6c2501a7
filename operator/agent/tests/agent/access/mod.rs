//! Who can log in, what the log reveals, and with whose rights the code of an ordinary role runs.

mod look_alikes;
mod rules;
mod secrets;
