#compdef raftctl
# This is the zsh completion for raftctl. `raftctl help complete` prints the candidates, or the kind of word to look up on this host.

_raftctl() {
	local -a candidates
	local output config
	output=$(${words[1]} help complete -- "${(@)words[2,CURRENT]}" 2>/dev/null)
	config=${output#*$'\t'}
	case $output in
	(:files*) _files; return ;;
	(:directories*) _files -/; return ;;
	(:programs*) _command_names -e; return ;;
	(:users*) _users; return ;;
	(:units*) output=$(systemctl list-unit-files --no-legend --type=service 2>/dev/null | sed 's/ .*//') ;;
	(:members*) output=$(sed -n 's/^\[member \([0-9]*\)\].*/\1/p' $config 2>/dev/null) ;;
	(:applications*) output=$(${words[1]} --config $config --timeout 500 app list 2>/dev/null | sed '1d; /^$/,$d; s/ .*//') ;;
	(:credentials*) output=$(sed -nE 's/^[a-z]+( +[0-9]+)? +([A-Za-z0-9+/]{43}=).*/\2/p' ${config:h}/authorized_keys 2>/dev/null) ;;
	esac
	candidates=(${(f)${output//$'\t'/:}})
	_describe raftctl candidates
}

_raftctl "$@"
