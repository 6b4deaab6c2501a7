//! Shows and reads times in the user's zone. Pure: the present is passed in.

use jiff::{
    RoundMode, Span, Timestamp, TimestampRound, Unit, Zoned,
    civil::{Date, DateTime, Time},
    fmt::strtime,
    tz::{AmbiguousOffset, TimeZone},
};

use crate::error::{Error, Result};

/// The ways to write a time of day.
const CLOCKS: [&str; 4] = ["%H:%M", "%T%.f", "%I:%M%p", "%I:%M:%S%.f%p"];

/// `10:21`, with the date unless it is today.
pub(crate) fn minute(time: Timestamp, now: &Zoned) -> String {
    let time = time.to_zoned(now.time_zone().clone());
    time.strftime(if time.date() == now.date() { "%H:%M" } else { "%Y-%m-%d %H:%M" }).to_string()
}

/// `10:21:30`, likewise.
pub(crate) fn second(time: Timestamp, now: &Zoned) -> String {
    format!("{}:{}", minute(time, now), time.strftime("%S"))
}

/// `2026-11-22 10:21:30 CET`: nothing is left to be guessed.
pub(crate) fn in_full(time: Timestamp, now: &Zoned) -> String {
    time.to_zoned(now.time_zone().clone()).strftime("%F %T%.f %Z").to_string()
}

/// `10:22 to 10:40`, rounded inwards, because people type what they see. It has seconds where its ends would look equal without.
pub(crate) fn window(from: Timestamp, to: Timestamp, now: &Zoned) -> String {
    let up = |unit| from.round(TimestampRound::new().smallest(unit).mode(RoundMode::Ceil)).ok().filter(|up| *up <= to);
    match up(Unit::Minute).filter(|from| minute(*from, now) != minute(to, now)) {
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
    parse_moment("--to", "latest, ", text, now)
}

/// Reads the time that a flag was given. `others` is what else the flag takes, as the beginning of a list.
pub(crate) fn parse_moment(flag: &str, others: &str, text: &str, now: &Zoned) -> Result<Timestamp> {
    let wrong = |why: &str| Error::WrongCall(format!("{flag} {text:?} {why}"));
    let text = text.trim();
    let lower = text.to_lowercase();
    let ago = || now.checked_add(lower.parse::<Span>().ok().filter(|_| lower.ends_with(" ago"))?).ok();
    let target =
        match text.parse::<Timestamp>().ok().or_else(|| Timestamp::from_second(ago()?.timestamp().as_second()).ok()) {
            Some(target) => target,
            None => parse_clock(&add_minutes(&reorder_date(text).unwrap_or_else(|| text.to_owned())), others, now)
                .map_err(|why| wrong(&why))?,
        };
    if target > now.timestamp() {
        Err(wrong(&format!("is in the future: {}.", in_full(target, now))))
    } else {
        Ok(target)
    }
}

/// Turns the output of `date`, such as `Tue Jan 5 20:43:27 UTC 2027`, into `2027-01-05 20:43:27 UTC`. The order of its words depends
/// on the locale.
fn reorder_date(text: &str) -> Option<String> {
    let mut words = Vec::from_iter(text.split([' ', ',']).filter(|word| !word.is_empty()));
    let mut take = |fits: &dyn Fn(&str) -> bool| Some(words.remove(words.iter().position(|word| fits(word))?));
    let is_number = |word: &str| word.bytes().all(|byte| byte.is_ascii_digit());
    let weekday = take(&|word| strtime::parse("%a", word).is_ok())?;
    let month = take(&|word| strtime::parse("%b", word).is_ok())?;
    let year = take(&|word| word.len() == 4 && is_number(word))?;
    let date = Date::strptime("%a %b %Y %d", format!("{weekday} {month} {year} {}", take(&is_number)?)).ok()?;
    Some(format!("{date} {}", words.join(" ")))
}

/// Turns `8am` into `8:00am`.
fn add_minutes(text: &str) -> String {
    let is_half = |at: &usize| split_half_of_day(text[*at..].trim_start()).0.len() == 2;
    let ends = text.char_indices().filter(|(_, letter)| letter.is_ascii_digit()).map(|(at, _)| at + 1);
    match ends.filter(|_| !text.contains(':')).find(is_half) {
        Some(at) => format!("{}:00{}", &text[..at], &text[at..]),
        None => text.to_owned(),
    }
}

/// A time of day with or without a date and a zone. The error completes a sentence about the text.
fn parse_clock(text: &str, others: &str, now: &Zoned) -> std::result::Result<Timestamp, String> {
    let unread = || format!("is not a time. Write {others}10:21, \"2026-11-22 10:21:30\" or 2026-11-22T09:21:30Z.");
    // A zone begins with the first sign or letter behind the first colon.
    let colon = text.find(':').ok_or_else(unread)?;
    let start = text[colon..].find(|c: char| c.is_alphabetic() || "+-".contains(c)).map_or(text.len(), |at| colon + at);
    let (clock, zone) = (text[..start].trim_end(), &text[start..]);
    let (half, zone) = split_half_of_day(zone);
    let fixed = parse_fixed_zone(zone);
    let name = Some(zone).filter(|zone| fixed.is_none() && !zone.is_empty());
    let now = fixed.map_or_else(|| now.clone(), |zone| now.with_time_zone(zone));
    let local = parse_local(&format!("{clock}{half}"), &now).ok_or_else(unread)?;
    let moment = now.time_zone().to_ambiguous_timestamp(local);
    if let Some(name) = name {
        // Names such as IST stand for several zones, so only that of the user's own zone is understood.
        let has_name =
            |time: &Timestamp| now.time_zone().to_offset_info(*time).abbreviation().eq_ignore_ascii_case(name);
        let mut readings = [moment.earlier(), moment.later()].into_iter().flatten();
        let unknown =
            format!("has the zone {name}, which was not yours then. Write UTC or an offset such as +01 instead.");
        return readings.find(has_name).ok_or(unknown);
    }
    if let AmbiguousOffset::Fold { before, after } = moment.offset() {
        return Err(format!("is repeated by a clock change. Write {local}{before} or {local}{after}."));
    }
    moment.unambiguous().map_err(|_| "does not exist in your time zone: a clock change skips it.".to_owned())
}

/// Splits `PM CET` into its two parts. The first is empty for a 24-hour clock.
fn split_half_of_day(text: &str) -> (&str, &str) {
    let (first, rest) = text.split_once(' ').unwrap_or((text, ""));
    if matches!(first.to_uppercase().as_str(), "AM" | "PM") { (first, rest.trim_start()) } else { ("", text) }
}

/// Reads UTC or an offset. Programs in Go, such as kubectl, print the zone's name after the offset.
fn parse_fixed_zone(text: &str) -> Option<TimeZone> {
    let is_utc = |name: &str| matches!(name.to_uppercase().as_str(), "UTC" | "GMT" | "Z");
    if is_utc(text) {
        return Some(TimeZone::UTC);
    }
    let (offset, name) = text.split_once(' ').map_or((text, None), |(offset, name)| (offset, Some(name)));
    let offset = ["%:::z", "%:z", "%z"].into_iter().find_map(|format| strtime::parse(format, offset).ok()?.offset())?;
    let fits = |name: &str| if is_utc(name) { offset.seconds() == 0 } else { (3..=5).contains(&name.len()) };
    name.is_none_or(fits).then(|| TimeZone::fixed(offset))
}

fn parse_local(text: &str, now: &Zoned) -> Option<DateTime> {
    let of_day = |text: &str| CLOCKS.into_iter().find_map(|format| Time::strptime(format, text).ok());
    match text.to_lowercase().split_once(' ') {
        Some(("today", time)) => return Some(now.date().to_datetime(of_day(time)?)),
        Some(("yesterday", time)) => return Some(now.date().yesterday().ok()?.to_datetime(of_day(time)?)),
        _ => {}
    }
    let mut dated = CLOCKS.into_iter().flat_map(|clock| [format!("%F {clock}"), format!("%FT{clock}")]);
    // `%F` also reads a year of two digits, and `26-12-29` could begin with the day just as well.
    dated.find_map(|format| DateTime::strptime(format, text).ok().filter(|time| time.year() >= 1000)).or_else(|| {
        let today = now.date().to_datetime(of_day(text)?);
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
            ("2026-12-23 09:30:15.387 UTC", "2026-12-23T09:30:15.387Z"),
            ("2026-12-23 10:30:15 +0100", "2026-12-23T09:30:15Z"),
            ("2026-12-23 06:30:15 -03", "2026-12-23T09:30:15Z"),
            ("09:30 GMT", "2026-12-23T09:30:00Z"),
            ("10:21+05:30", "2026-12-23T04:51:00Z"),
            ("10:30 CET", "2026-12-23T09:30:00Z"),
            ("2026-10-25 02:30 CEST", "2026-10-25T00:30:00Z"),
            ("3:23 AM", "2026-12-23T02:23:00Z"),
            ("12:05am", "2026-12-22T23:05:00Z"),
            ("yesterday 3:23:10 pm UTC", "2026-12-22T15:23:10Z"),
            ("2026-12-22 12:30 PM CET", "2026-12-22T11:30:00Z"),
            ("2026-12-23 03:23:10 +0000 UTC", "2026-12-23T03:23:10Z"),
            ("2026-12-23 03:23:10.5 -0500 EST", "2026-12-23T08:23:10.5Z"),
            ("5 minutes ago", "2026-12-23T09:35:00Z"),
            ("yesterday 09:30", "2026-12-22T08:30:00Z"),
            ("Yesterday 23:00", "2026-12-22T22:00:00Z"),
            ("2 Hours ago", "2026-12-23T07:40:00Z"),
            ("8am", "2026-12-23T07:00:00Z"),
            ("yesterday 8 PM UTC", "2026-12-22T20:00:00Z"),
            ("Wed Dec  2 09:30:15 UTC 2026", "2026-12-02T09:30:15Z"),
            ("Wed 02 Dec 2026 09:30:15 PM CET", "2026-12-02T20:30:15Z"),
            ("Wed, 02 Dec 2026 09:30:15 +0100", "2026-12-02T08:30:15Z"),
        ] {
            assert_eq!(parse(text, "2026-12-23T10:40"), expected);
        }
    }

    #[test]
    fn a_window_has_seconds_where_its_ends_would_look_equal() {
        let [from, to] = ["09:29:51", "09:30:20"].map(|time| format!("2026-12-23T{time}Z").parse().unwrap());
        assert_eq!(window(from, to, &"2026-12-23T09:40[UTC]".parse().unwrap()), "09:29:51 to 09:30:20");
    }

    #[test]
    fn an_unclear_target_is_refused() {
        for (text, expected) in [
            ("2026-12-22", "is not a time"),
            ("26-12-22 03:23", "is not a time"),
            ("5 minutes", "is not a time"),
            ("Mon Dec  2 09:30:15 UTC 2026", "is not a time"),
            ("10:21 IST", "has the zone IST"),
            ("15:21 am", "is not a time"),
            ("10:21 AMT", "has the zone AMT"),
            ("3:21 +0100 pm", "has the zone"),
            ("3:21 +0100 UTC", "has the zone"),
            ("2026-12-24 10:00", "in the future: 2026-12-24 10:00:00 CET"),
            ("2026-03-29 02:30", "skips it"),
            ("2026-10-25 02:30", "2026-10-25T02:30:00+02 or 2026-10-25T02:30:00+01"),
        ] {
            assert!(parse(text, "2026-12-23T10:40").contains(expected), "{text}");
        }
        // In the repeated hour 02:30 has passed once, although the clock shows 02:10.
        assert!(parse("02:30", "2026-10-25T02:10+01:00").contains("repeated"));
    }
}
