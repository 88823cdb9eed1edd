# shellcheck shell=sh
# The scripts that call apt-get or dnf read this file. A newly booted host often runs its own package manager for minutes, and they must wait
# for it. apt's option DPkg::Lock::Timeout is not enough, because it covers neither the lock of the lists nor that of the archives.
# A script gives up after PACKAGE_LOCK_TIMEOUT seconds, by default half an hour. A package manager that waits by itself has its own limit.

lock_timeout_s=${PACKAGE_LOCK_TIMEOUT:-1800}
case $lock_timeout_s in
*[!0-9]*)
	echo "${0##*/}: PACKAGE_LOCK_TIMEOUT must be a number of seconds, not '$lock_timeout_s'" >&2
	exit 1
	;;
esac
lock_waited_s=0
lock_announced=
sudo=

# apt, dpkg and dnf 5 fail with one of these lines if another process holds a lock. Their exit status does not tell that from other failures.
is_lock_failure() {
	case $1 in
	'E: Could not get lock '* | 'dpkg: error: '*' locked by another process'* | *'Failed to obtain rpm transaction lock'*) ;;
	*) return 1 ;;
	esac
}

# dnf 4 and newer releases of dnf 5 wait by themselves, and so does apt if the host's configuration says so.
is_about_a_lock() {
	case $1 in
	'Waiting for process with pid '* | 'Waiting for a lock '* | 'Waiting for cache lock: '*) ;;
	*) is_lock_failure "$1" ;;
	esac
}

# first_line TEST TEXT prints the first line of the text that passes the test, and fails if there is none.
first_line() {
	printf '%s\n' "$2" | {
		while IFS= read -r line; do
			if "$1" "$line"; then printf '%s\n' "$line" && exit; fi
		done
		exit 1
	}
}

# Copies its input, and reports the first line about a lock at once, because the command may not end for a long time.
announce_lock() {
	while IFS= read -r line || [ -n "$line" ]; do
		printf '%s\n' "$line"
		if [ -z "$lock_announced" ] && is_about_a_lock "$line"; then
			echo "${0##*/}: waiting for another package manager to finish: ${line#E: }" >&2
			lock_announced=yes
		fi
	done
}

# when_unlocked COMMAND ... runs the command, through $sudo if that is set, and repeats it while it fails at a lock. It shows the output only
# after a failure. The command runs in the C locale, so that its messages can be recognised.
when_unlocked() {
	while :; do
		# A pipeline loses the status of its first command, so a last line reports success.
		output=$({ LC_ALL=C $sudo "$@" 2>&1 && printf '\n%s\n' '(succeeded)'; } | announce_lock)
		if first_line is_about_a_lock "$output" >/dev/null; then lock_announced=yes; fi
		case $output in *'(succeeded)') return 0 ;; esac
		first_line is_lock_failure "$output" >/dev/null || break
		if [ "$lock_waited_s" -ge "$lock_timeout_s" ]; then
			output="$output
${0##*/}: the other package manager is still busy after $lock_waited_s seconds. Try again when it has finished."
			break
		fi
		sleep 2
		lock_waited_s=$((lock_waited_s + 2))
	done
	printf '%s\n' "$output" | tail -n 30 >&2
	return 1
}
