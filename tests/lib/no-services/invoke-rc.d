#!/bin/sh
# Debian's packages start and enable their services through the commands in this directory, which `need_packages` puts
# first on dpkg's PATH. Unlike policy-rc.d, this affects no other installation, and also prevents a start at boot.
case "${0##*/} $*" in
    "deb-systemd-helper enable "*) shift && exec /usr/bin/deb-systemd-helper update-state "$@" ;;
    "deb-systemd-helper "*) exec /usr/bin/deb-systemd-helper "$@" ;;
    "update-rc.d $1 defaults"*) exec /usr/sbin/update-rc.d "$1" defaults-disabled ;;
    "update-rc.d "*) exec /usr/sbin/update-rc.d "$@" ;;
esac
