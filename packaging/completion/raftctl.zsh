#compdef raftctl
# This is the zsh completion for raftctl. Commands, options and subcommands come from raftctl itself, and member ids from raft.conf.

_raftctl() {
	local -a lines fields commands options verbs ids
	local config=/etc/raft/raft.conf command= verb= word line table
	integer i
	table=$(${words[1]} help commands 2>/dev/null)
	for ((i = 2; i < CURRENT; i++)); do
		word=${words[i]}
		case $word in
		(--config) config=${words[i + 1]}; ((i++)) ;;
		(--config=*) config=${word#*=} ;;
		(-*) [[ $table != *"$word="* ]] || ((i++)) ;;
		(*)
			if [[ -z $command ]]; then
				command=$word
			elif [[ -z $verb ]]; then
				verb=$word
			fi
			;;
		esac
	done

	case ${words[CURRENT - 1]} in
	(--id) ;;
	(--*)
		if [[ $table == *"${words[CURRENT - 1]}="* ]]; then
			case $(${words[1]} help) in # The help names the kind of the option's value.
			(*"${words[CURRENT - 1]} FILE"*) _files ;;
			(*"${words[CURRENT - 1]} DIR"*) _files -/ ;;
			(*) _message "value of ${words[CURRENT - 1]}" ;;
			esac
			return
		fi
		;;
	esac
	ids=(${(f)"$(sed -n 's/^\[member \([0-9]*\)\].*/\1/p' $config 2>/dev/null)"})
	if [[ ${words[CURRENT - 1]} == --id ]]; then
		compadd -a ids
		return
	fi

	lines=("${(@f)table}")
	for line in $lines; do
		fields=("${(@ps:\t:)line}")
		if [[ -n $fields[1] ]]; then
			commands+=("$fields[1]:$fields[4]")
		fi
		if [[ -z $fields[1] || $fields[1] == $command ]]; then
			options+=(${=fields[2]})
		fi
		if [[ -n $command && $fields[1] == $command ]]; then
			verbs=(${=fields[3]})
		fi
	done
	if [[ $PREFIX == -* ]]; then
		compadd -- ${options%=}
		return
	fi
	if [[ -z $command ]]; then
		_describe command commands
	elif [[ -z $verb ]]; then
		case $command in
		(transfer) compadd -a ids ;;
		(backup|dump|import|join|restore) _files ;;
		(*) compadd -a verbs ;;
		esac
	elif [[ "$command $verb" == app\ (set|remove|grant|revoke|http|token) && ${words[CURRENT - 1]} == $verb ]]; then
		compadd -- ${(f)"$($words[1] --config $config --timeout 500 app list 2>/dev/null | sed '1d; s/ .*//')"}
	elif [[ "$command $verb" == app\ (grant|revoke) ]]; then
		_users
	elif [[ $command == key && ${words[CURRENT - 1]} == member ]]; then
		compadd -a ids
	elif [[ "$command $verb" == "key new" && ${words[CURRENT - 1]} == new ]]; then
		compadd -- bridge cluster member operator
	elif [[ "$command $verb" == "key add" && ${words[CURRENT - 1]} == add ]]; then
		compadd -- client cluster member operator
	elif [[ "$command $verb" == "key remove" ]]; then
		local -a keys
		keys=(${(f)"$(sed -nE 's/^[a-z]+( +[0-9]+)? +([A-Za-z0-9+/]{43}=).*/\2/p' ${config:h}/authorized_keys 2>/dev/null)"})
		compadd -a keys
	elif [[ "$command $verb" == member\ (remove|promote|move|replace) && ${words[CURRENT - 1]} == $verb ]]; then
		compadd -a ids
	fi
}

_raftctl "$@"
