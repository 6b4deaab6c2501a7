//! Shows and reads times in the user's zone. Pure: the present is passed in.

use jiff::{
    RoundMode, Timestamp, TimestampRound, Unit, Zoned,
    civil::{DateTime, Time},
    tz::AmbiguousOffset,
};

use crate::error::{Error, Result};

/// `10:21`, with the date unless it is today.
pub(crate) fn minute(time: Timestamp, now: &Zoned) -> String {
    let time = time.to_zoned(now.time_zone().clone());
    time.strftime(if time.date() == now.date() { "%H:%M" } else { "%Y-%m-%d %H:%M" }).to_string()
}

/// `10:21:30`, likewise.
pub(crate) fn second(time: Timestamp, now: &Zoned) -> String {
    format!("{}:{}", minute(time, now), time.strftime("%S"))
}

/// `10:22 to 10:40`, rounded inwards, because people type what they see. It has seconds where no whole minute lies within.
pub(crate) fn window(from: Timestamp, to: Timestamp, now: &Zoned) -> String {
    let up = |unit| from.round(TimestampRound::new().smallest(unit).mode(RoundMode::Ceil)).ok().filter(|up| *up <= to);
    match up(Unit::Minute) {
        Some(from) => format!("{} to {}", minute(from, now), minute(to, now)),
        None => format!("{} to {}", second(up(Unit::Second).unwrap_or(from), now), second(to, now)),
    }
}

/// Seconds since then; 0 if this machine's clock is behind.
pub(crate) fn age(time: Timestamp, now: &Zoned) -> i64 {
    now.timestamp().duration_since(time).as_secs().max(0)
}

/// ` since 10:21 (3 min)`, or nothing.
pub(crate) fn since(time: Option<Timestamp>, now: &Zoned) -> String {
    time.map(|time| format!(" since {} ({})", minute(time, now), span(age(time, now)))).unwrap_or_default()
}

/// `3 min`.
pub(crate) fn span(seconds: i64) -> String {
    match seconds {
        ..120 => format!("{seconds} s"),
        120..7_200 => format!("{} min", seconds / 60),
        7_200..172_800 => format!("{} h", seconds / 3_600),
        _ => format!("{} days", seconds / 86_400),
    }
}

/// Reads the value of `--to`. It never guesses between two moments.
pub(crate) fn parse_target(text: &str, now: &Zoned) -> Result<Timestamp> {
    let wrong = |why: &str| Error::WrongCall(format!("--to {text:?} {why}"));
    let target = match text.parse::<Timestamp>() {
        Ok(target) => target,
        Err(_) => {
            let local = parse_local(text, now)
                .ok_or_else(|| wrong("is not a time. Write 10:21, \"2026-11-22 10:21:30\" or 2026-11-22T09:21:30Z."))?;
            let moment = now.time_zone().to_ambiguous_timestamp(local);
            if let AmbiguousOffset::Fold { before, after } = moment.offset() {
                return Err(wrong(&format!("is repeated by a clock change. Write {local}{before} or {local}{after}.")));
            }
            moment.unambiguous().map_err(|_| wrong("does not exist in your time zone: a clock change skips it."))?
        }
    };
    if target > now.timestamp() { Err(wrong("is in the future.")) } else { Ok(target) }
}

fn parse_local(text: &str, now: &Zoned) -> Option<DateTime> {
    let mut dated = ["%F %H:%M", "%F %T%.f", "%FT%H:%M", "%FT%T%.f"].into_iter();
    dated.find_map(|format| DateTime::strptime(format, text).ok()).or_else(|| {
        let time = ["%H:%M", "%T%.f"].into_iter().find_map(|format| Time::strptime(format, text).ok())?;
        let today = now.date().to_datetime(time);
        let has_passed = now.time_zone().to_ambiguous_timestamp(today).earlier().ok()? <= now.timestamp();
        if has_passed { Some(today) } else { today.yesterday().ok() }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str, now: &str) -> String {
        let now = format!("{now}[Europe/Berlin]").parse().unwrap();
        parse_target(text, &now).map_or_else(|error| error.to_string(), |time| time.to_string())
    }

    #[test]
    fn a_target_is_the_last_such_moment_in_the_users_zone() {
        for (text, expected) in [
            ("10:21", "2026-12-23T09:21:00Z"),
            ("9:05:07", "2026-12-23T08:05:07Z"),
            ("23:50", "2026-12-22T22:50:00Z"),
            ("2026-07-01 10:21", "2026-07-01T08:21:00Z"),
            ("2026-12-23 09:21:30.25+00", "2026-12-23T09:21:30.25Z"),
            ("2026-10-25T02:30:00+02", "2026-10-25T00:30:00Z"),
        ] {
            assert_eq!(parse(text, "2026-12-23T10:40"), expected);
        }
    }

    #[test]
    fn an_unclear_target_is_refused() {
        for (text, expected) in [
            ("2026-12-22", "is not a time"),
            ("10:21+05:00", "is not a time"),
            ("2026-12-24 10:00", "in the future"),
            ("2026-03-29 02:30", "skips it"),
            ("2026-10-25 02:30", "2026-10-25T02:30:00+02 or 2026-10-25T02:30:00+01"),
        ] {
            assert!(parse(text, "2026-12-23T10:40").contains(expected), "{text}");
        }
        // In the repeated hour 02:30 has passed once, although the clock shows 02:10.
        assert!(parse("02:30", "2026-10-25T02:10+01:00").contains("repeated"));
    }
}
