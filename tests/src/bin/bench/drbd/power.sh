#!/bin/sh
# Usage: power off|status NODE
# Like lab-fence, but without Python, whose slow start would be measured. `status` exits with 2 if the power is off.

# Only one process can open the port at a time.
until command exec 3<>/root/power-port; do sleep 0.01; done
echo "$$ $1 $2" >&3
while read -r number answer <&3; do
    [ "$number" = $$ ] || continue
    case "$1 $answer" in
        "status ok $2 is off") exit 2 ;;
        "$1 ok "*) exit 0 ;;
        *) break ;;
    esac
done
exit 1
