#!/bin/sh
# A user of the wiki at the service address.
#
# Usage: wiki-user login | is-logged-in | watch | add NAME | edit NAME | has-page NAME | has-upload NAME
set -eu
site=http://10.9.0.100
cookies=/root/cookies

api() { curl -sSf --max-time 200 -b $cookies -c $cookies -F format=json "$@" $site/api.php; }
token() { api -F action=query -F meta=tokens -F "type=$1" | sed 's/.*token":"\(.*\)\\\\".*/\1\\/'; }
shows() { answer=$(cat) && echo "$answer" && echo "$answer" | grep -q "$1"; }

edit() { api -F action=edit -F "title=Page $1" -F "text=row $1" -F "token=$(token csrf)" | shows Success; }

case $1 in
    login)
        rm -f $cookies
        api -F action=clientlogin -F username=Admin -F password=laboratory-password -F loginreturnurl=$site \
            -F "logintoken=$(token login)" | shows PASS
        ;;
    is-logged-in) api -F action=query -F meta=userinfo | shows '"name":"Admin"' ;;
    edit) edit "$2" ;;
    add)
        edit "$2"
        # A picture of one pixel, and a comment that makes it differ from the others.
        { echo R0lGODlhAQABAIAAAAAAAP///yH5BAEAAAAALAAAAAABAAEAAAIBRAA7 | base64 -d && echo "$2"; } >"/root/$2.gif"
        api -F action=upload -F "filename=$2.gif" -F "file=@/root/$2.gif" -F "token=$(token csrf)" | shows Success
        ;;
    has-page) curl -sSf --max-time 200 "$site/index.php?title=Page_$2&action=raw" | shows "row $2" ;;
    has-upload) curl -sSfL --max-time 200 "$site/index.php?title=Special:FilePath/$2.gif" | cmp - "/root/$2.gif" ;;
    # Prints the time of each answer, for at most half an hour.
    watch)
        for _ in $(seq 900); do
            ! curl -sf --max-time 20 "$site/index.php?title=Page_early&action=raw" >/dev/null || date +%s.%N
            sleep 2
        done
        ;;
esac
