# shellcheck shell=sh
# What systemd does for the daemon: it is started again until it leaves the cluster. A word that is
# written to `button` begins a shutdown. The argument is the script for the end of that shutdown.
cd /run/lock/days || exit

{
    read -r word <>button
    echo "$word" >leaving
    # A daemon that is still starting, after a boot or a reload, gets its signal once it answers.
    until [ -e ended ]; do
        read -r pid <pid
        if [ "$pid" != "$signalled" ] && { crm status >/dev/null 2>&1 || [ $? != 6 ]; }; then
            kill "$pid" && signalled=$pid
        fi
        sleep 0.5
    done
} &

until sh -c 'echo $$ >pid; cd /; exec crmd' </dev/null; do sleep 0.1; done
: >ended
sh -c "$1" </dev/null
echo halted >halted
