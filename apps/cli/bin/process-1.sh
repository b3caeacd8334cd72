#!/bin/sh
# Process 1 of a container: runs a program, hands it the signals to stop, and ends with its exit code.
#
# The kernel drops signals that process 1 does not listen for, and Node listens only once it has loaded a program. A shell listens within
# milliseconds, and its child need not: the kernel ends it. The child has its own session, so that Ctrl-C reaches it only once, from here.
program=
is_stopping=
stop() {
  is_stopping=1
  [ -z "$program" ] || kill -TERM "$program"
}
trap stop TERM INT

# A shell takes standard input away from what runs in the background, unless it comes by another number.
exec 3<&0
setsid "$@" <&3 3<&- &
program=$!
exec 3<&-
[ -z "$is_stopping" ] || kill -TERM "$program"

# A signal interrupts the wait.
while
  wait "$program"
  exit_code=$?
  kill -0 "$program" 2>/dev/null
do :; done
exit "$exit_code"
