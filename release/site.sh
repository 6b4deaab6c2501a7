#!/usr/bin/env bash
# site.sh : builds the manual into a site with navigation and search, in target/site. A broken link or anchor fails the build.
# The navigation is the index in docs/README.md. SITE_PATH names the path under which the site is served, such as /pgherd.
set -euo pipefail
shopt -s inherit_errexit
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
need_tool mdbook 0.5.2 "cargo install --locked mdbook --version 0.5.2"
need_tool lychee 0.23.0 "cargo install --locked lychee --version 0.23.0"

SITE=$(realpath -m "$TARGET/site")
BOOK=$(mktemp -d)
trap 'rm -rf "$BOOK"' EXIT
SOURCES=$BOOK/src

# list_links FILE : prints the targets of its links, without their anchors and without those of other sites.
list_links() {
  awk '{ while (match($0, /\]\([^)# ]+/)) { print substr($0, RSTART + 2, RLENGTH - 2); $0 = substr($0, RSTART + RLENGTH) } }' "$1" |
    sed '\|://|d' | sort -u
}

# Prints the pages in mdBook's form. Each section of the index becomes a part.
render_navigation() {
  echo "[Overview](README.md)"
  echo "[The manual](docs/README.md)"
  sed -n '/^## /,$ { s/^## \(.*\)/\n# \1\n/p; s/^- \(\[[^]]*\]\)(\([^)]*\)).*/- \1(docs\/\2)/p }' docs/README.md | sed 's|docs/\.\./||'
}

# render_files PATH : prints a page that shows this file, or each file of this folder.
render_files() {
  local file
  printf '# %s\n' "$1"
  find "$1" -type f | sort | while read -r file; do
    [ "$file" = "$1" ] || printf '\n## %s\n' "${file#"$1"/}"
    printf '\n`````%s\n%s\n`````\n' "$(basename "${file##*.}")" "$(cat "$file")"
  done
}

# add_page PAGE : copies it with its pictures. Each other file that it links to gets a page too, so the site needs no copy of the repository.
add_page() {
  local folder text links link path shown
  folder=$(dirname "$1")
  text=$(cat "$1")
  # The search takes a whole path for one word, unless the field's own name is an element of its own.
  # shellcheck disable=SC2016
  if [ "$1" = docs/api.md ]; then text=$(sed -E 's/^- `([^`]*\.)?([^`.]+)` \(/- \1`\2` (/' "$1"); fi
  links=$(list_links "$1")
  for link in $links; do
    path=$(realpath -ms --relative-to=. "$folder/$link")
    [ -e "$path" ] || die "$1 links to $link, which does not exist"
    case $path in
      *.md) ;;
      *.svg | *.gif | *.png) install -D -m 644 "$path" "$SOURCES/$path" ;;
      *)
        # GitHub Pages leaves out folders whose names begin with a dot.
        shown=files/${path#.}.md
        render_files "$path" | install -D -m 644 /dev/stdin "$SOURCES/$shown"
        echo "  - [$path]($shown)" >>"$BOOK/files"
        text=${text//"]($link)"/"]($(realpath -ms --relative-to="$folder" "$shown"))"}
        ;;
    esac
  done
  install -D -m 644 /dev/stdin "$SOURCES/$1" <<<"$text"
}

mkdir "$SOURCES"
cp release/site/{book.toml,site.css} "$BOOK"
render_navigation >"$SOURCES/SUMMARY.md"
for page in $(list_links "$SOURCES/SUMMARY.md"); do add_page "$page"; done
printf -- '- [Files that the pages link to]()\n%s\n' "$(sort -u "$BOOK/files")" >>"$SOURCES/SUMMARY.md"

MDBOOK_LOG=warn MDBOOK_OUTPUT__HTML__SITE_URL=${SITE_PATH:-}/ mdbook build "$BOOK" --dest-dir "$SITE"
# The page for unknown addresses is left out, because its links begin with SITE_PATH.
lychee --offline --include-fragments --no-progress --root-dir "$SITE" --exclude-path '/404\.html$' "$SITE/**/*.html" ||
  die "the site has broken links. If a linked page exists, add it to docs/README.md"
log "the site is built: $SITE/index.html"
