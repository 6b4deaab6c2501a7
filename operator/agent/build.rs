//! Links `src/process/name_service.c` into programs with a static glibc. That file says why.

fn main() {
    println!("cargo::rerun-if-changed=src/process/name_service.c");
    let has =
        |variable: &str, word: &str| std::env::var(variable).is_ok_and(|list| list.split(',').any(|it| it == word));
    if has("CARGO_CFG_TARGET_ENV", "gnu") && has("CARGO_CFG_TARGET_FEATURE", "crt-static") {
        cc::Build::new()
            .file("src/process/name_service.c")
            .flag("-Wpedantic")
            .flag_if_supported("-fanalyzer")
            .warnings_into_errors(true)
            // Nothing calls the constructor, so the linker would otherwise leave it out.
            .link_lib_modifier("+whole-archive")
            .compile("name_service");
    }
}
