# shellcheck shell=bash
# This is the bash completion for raftctl. `raftctl help complete` prints the candidates, or the kind of word to look up on this host.

_raftctl() {
	# shellcheck disable=SC2034  # _init_completion sets all four.
	local cur prev words cword
	_init_completion -n =: || return
	local reply config candidate
	reply=$("${words[0]}" help complete -- "${words[@]:1:cword-1}" "$cur" 2>/dev/null)
	config=${reply#*$'\t'}
	case $reply in
	:files*) _filedir; return ;;
	:directories*) _filedir -d; return ;;
	:programs*) reply=$(compgen -c -- "$cur") ;;
	:users*) reply=$(compgen -u) ;;
	:units*) reply=$(systemctl list-unit-files --no-legend --type=service 2>/dev/null) ;;
	:members*) reply=$(sed -n 's/^\[member \([0-9]*\)\].*/\1/p' "$config" 2>/dev/null) ;;
	:applications*) reply=$("${words[0]}" --config "$config" --timeout 500 app list 2>/dev/null | sed '1d; /^$/,$d') ;;
	:credentials*) reply=$(sed -nE 's/^[a-z]+( +[0-9]+)? +([A-Za-z0-9+/]{43}=).*/\2/p' "$(dirname "$config")/authorized_keys" 2>/dev/null) ;;
	esac
	while read -r candidate _; do
		if [[ -n $candidate && $candidate == "$cur"* ]]; then
			COMPREPLY+=("$candidate")
		fi
	done <<<"$reply"
}

complete -F _raftctl raftctl
