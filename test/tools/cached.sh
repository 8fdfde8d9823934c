# Downloads and slow builds that depend only on pinned inputs are kept in the user's cache, so that all clones share them. bin has links to them.
cache=${XDG_CACHE_HOME:-$HOME/.cache}/goosefs-build

# cached NAME KEY COMMAND... prints the folder for NAME and KEY, a text that changes with every input. Unless the folder is complete, it first
# runs COMMAND with the folder, which does not exist yet, as its last argument. Several may run at once: one runs COMMAND, and the others wait.
cached() (
	all=$cache/$1
	folder=$all/$(printf %s "$2" | sha256sum | cut -c-16)
	shift 2
	mkdir -p "$all" && exec 9>"$folder.lock" && flock 9 || exit 1
	if ! [ -e "$folder.done" ] || ! [ -d "$folder" ]; then
		find "$all" -maxdepth 1 -name '*.done' -mtime +30 | while read -r unused; do rm -rf "$unused" "${unused%.done}"; done
		rm -rf "$folder.done" "$folder"
		("$@" "$folder") >&2 9>&- || { rm -rf "$folder"; exit 1; }
	fi
	touch "$folder.done" && echo "$folder"
)

# link TARGET PATH makes PATH, which is below bin, a link to TARGET.
link() {
	[ "$(readlink "$2")" != "$1" ] || return 0
	mkdir -p "$(dirname "$2")" && rm -rf "$2" && ln -sfn "$1" "$2"
}

# provide PATH KEY COMMAND... makes PATH, which is below bin, a link to a cached folder. If COMMAND fails, there is no PATH.
provide() (
	path=$1
	shift
	folder=$(cached "$(printf %s "${path#bin/}" | tr / -)" "$@") || { rm -rf "$path"; exit 1; }
	link "$folder" "$path"
)

# checksum PATH... prints a key for files, and for the files below folders.
checksum() { find "$@" -name target -prune -o -type f -print | LC_ALL=C sort | xargs sha256sum | sha256sum; }

# go_tool MODULE PACKAGE builds the program that the module in the folder MODULE pins, and links it into bin under that folder's name.
go_tool() (
	name=${1##*/}
	build() { mkdir "$3" && "${GO:-go}" build -C "$1" -ldflags '-s -w' -o "$3/$name" "$2"; }
	folder=$(GOOS= GOARCH= cached "$name" "$(checksum "$1") $("${GO:-go}" version)" build "$1" "$2") && link "$folder/$name" "bin/$name"
)

# conda_create PACKAGE... FOLDER installs packages of conda-forge.
conda_create() {
	packages=""
	while [ $# -gt 1 ]; do packages="$packages $1" && shift; done
	command -v micromamba >/dev/null &&
		flock "$cache/mamba.lock" micromamba create --quiet --yes --root-prefix "$cache/mamba" --prefix "$1" --override-channels --channel conda-forge $packages
}
