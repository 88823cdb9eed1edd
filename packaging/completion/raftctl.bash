# This is the bash completion for raftctl. Commands, options and subcommands come from raftctl itself, and member ids from raft.conf.

# Prints a field of the command's line in `raftctl help commands`. Field 2 has the options, and field 3 the subcommands.
_raftctl_field() {
	local name options words line
	while IFS= read -r line; do
		name=${line%%$'\t'*} line=${line#*$'\t'}
		options=${line%%$'\t'*} line=${line#*$'\t'}
		words=${line%%$'\t'*}
		if [[ $name == "$1" ]]; then
			[[ $2 == 2 ]] && echo "$options" || echo "$words"
		fi
	done <<<"$table"
}

_raftctl() {
	local cur prev words cword
	_init_completion -n = || return
	local config=/etc/raft/raft.conf command="" verb="" table i
	table=$("${words[0]}" help commands 2>/dev/null)
	for ((i = 1; i < cword; i++)); do
		case ${words[i]} in
		--config)
			config=${words[++i]}
			;;
		--config=*) config=${words[i]#*=} ;;
		-*) [[ $table != *"${words[i]}="* ]] || ((i++)) ;;
		*)
			if [[ -z $command ]]; then
				command=${words[i]}
			elif [[ -z $verb ]]; then
				verb=${words[i]}
			fi
			;;
		esac
	done

	case $prev in
	--config)
		_filedir conf
		return
		;;
	--id) ;;
	--*)
		if [[ $table == *"$prev="* ]]; then
			case $("${words[0]}" help) in # The help names the kind of the option's value.
			*"$prev FILE"*) _filedir ;;
			*"$prev DIR"*) _filedir -d ;;
			esac
			return
		fi
		;;
	esac

	local ids
	ids=$(sed -n 's/^\[member \([0-9]*\)\].*/\1/p' "$config" 2>/dev/null)
	if [[ $prev == --id ]]; then
		mapfile -t COMPREPLY < <(compgen -W "$ids" -- "$cur")
		return
	fi
	if [[ $cur == -* ]]; then
		local options
		options="$(_raftctl_field '' 2) $([[ -n $command ]] && _raftctl_field "$command" 2)"
		mapfile -t COMPREPLY < <(compgen -W "${options//=/}" -- "$cur")
		return
	fi
	if [[ -z $command ]]; then
		mapfile -t COMPREPLY < <(compgen -W "$(cut -f 1 <<<"$table")" -- "$cur")
		return
	fi
	if [[ -z $verb ]]; then
		case $command in
		transfer) mapfile -t COMPREPLY < <(compgen -W "$ids" -- "$cur") ;;
		backup | dump | import | join | restore) _filedir ;;
		*) mapfile -t COMPREPLY < <(compgen -W "$(_raftctl_field "$command" 3)" -- "$cur") ;;
		esac
		return
	fi
	case "$command $verb" in
	'app set' | 'app remove' | 'app grant' | 'app revoke' | 'app http' | 'app token')
		if [[ $prev == "$verb" ]]; then
			local names
			names=$("${words[0]}" --config "$config" --timeout 500 app list 2>/dev/null | sed '1d; s/ .*//')
			mapfile -t COMPREPLY < <(compgen -W "$names" -- "$cur")
		elif [[ $verb == grant || $verb == revoke ]]; then
			mapfile -t COMPREPLY < <(compgen -u -- "$cur")
		fi
		;;
	'key new') [[ $prev == "$verb" ]] && mapfile -t COMPREPLY < <(compgen -W 'bridge cluster member operator' -- "$cur") ;;
	'key add') [[ $prev == "$verb" ]] && mapfile -t COMPREPLY < <(compgen -W 'client cluster member operator' -- "$cur") ;;
	'key remove')
		local keys
		keys=$(sed -nE 's/^[a-z]+( +[0-9]+)? +([A-Za-z0-9+/]{43}=).*/\2/p' "$(dirname "$config")/authorized_keys" 2>/dev/null)
		mapfile -t COMPREPLY < <(compgen -W "$keys" -- "$cur")
		;;
	'member remove' | 'member promote' | 'member move' | 'member replace') [[ $prev == "$verb" ]] && mapfile -t COMPREPLY < <(compgen -W "$ids" -- "$cur") ;;
	esac
	if [[ $command == key && $prev == member ]]; then
		mapfile -t COMPREPLY < <(compgen -W "$ids" -- "$cur")
	fi
}

complete -F _raftctl raftctl
