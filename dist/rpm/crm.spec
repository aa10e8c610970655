# dist/build-packages builds the programs first, and defines crm_version, crm_source and crm_program.
# The scripts call systemctl directly, so that the package can be built where systemd's RPM macros are missing.
%global debug_package %{nil}
%global __os_install_post %{nil}
%global _build_id_links none
# The compression that the rpm of every supported release reads.
%global _binary_payload w6.gzdio
%global units crmd.service crm-drbd-shutdown.service crm-alerts.service crm-web.service crm-witness.service crm-softdog.service

Name:           crm
Version:        %{crm_version}
Release:        1
Summary:        High-availability cluster manager
License:        MIT OR Apache-2.0
Group:          System Environment/Daemons
Packager:       The crm authors
Requires:       systemd
Recommends:     ca-certificates nftables
# Its command is called crm too.
Conflicts:      crmsh

%description
Keeps services running on a small cluster of machines: authenticated
heartbeats, groups of resources that run on exactly one node, fencing, and an
explanation for every decision.

%install
%{crm_source}/dist/install %{crm_program} %{buildroot}
mv %{buildroot}/usr/share/zsh/vendor-completions %{buildroot}/usr/share/zsh/site-functions
install -D -m 644 -t %{buildroot}/usr/share/licenses/crm %{crm_source}/LICENSE-APACHE %{crm_source}/LICENSE-MIT

%pre
if [ "$1" -gt 1 ]; then
    case $(/usr/bin/crm --version 2>/dev/null) in
    "crm 0."[1-5].*)
        if systemctl --quiet is-active crmd.service crm-witness.service 2>/dev/null; then
            echo "crm: the running daemon is too old for a rolling upgrade; upgrade every node and the witness to 0.6.0 first, or stop all daemons and then upgrade" >&2
            exit 1
        fi
        ;;
    esac
fi

%post
systemd-sysusers crm.conf
if selinuxenabled 2>/dev/null && ! semodule -i /usr/share/selinux/packages/crm.cil; then
    echo "crm: the SELinux module is not loaded, so DRBD's handlers may be blocked" >&2
fi
if [ "$1" = 1 ]; then
    # Not started: a new node first needs `crm init` or `crm join`.
    systemctl --quiet enable crmd.service crm-alerts.service || :
fi
if [ -d /run/systemd/system ]; then
    systemctl daemon-reload || :
    if [ "$1" -gt 1 ]; then
        # A reload replaces the daemon and leaves its groups running. A restart would move them.
        if systemctl --quiet is-active crmd.service && ! systemctl reload crmd.service; then
            echo "crm: the daemon still runs the old version; see 'crm status', then run 'systemctl reload crmd'" >&2
        fi
        systemctl try-restart crm-web.service crm-alerts.service crm-witness.service || :
    fi
fi

%preun
if [ "$1" = 0 ]; then
    if [ -d /run/systemd/system ]; then
        systemctl stop %{units} crm-tunnels.target || :
    fi
    systemctl --quiet disable %{units} || :
fi

%postun
if [ "$1" = 0 ] && selinuxenabled 2>/dev/null; then
    semodule -r crm || :
fi
if [ -d /run/systemd/system ]; then
    systemctl daemon-reload || :
fi

%files
%license /usr/share/licenses/crm
%doc /usr/share/doc/crm
/usr/bin/crm
/usr/bin/crm-agent
/usr/sbin/crmd
/usr/lib/crm
/usr/lib/firewalld/services/crm.xml
/usr/lib/systemd/system/*.service
/usr/lib/systemd/system/*.service.d
/usr/lib/systemd/system/*.target
/usr/lib/sysusers.d/crm.conf
/usr/share/crm
/usr/share/man/man*/*
/usr/share/selinux/packages/crm.cil
/usr/share/bash-completion/completions/crm
/usr/share/fish/vendor_completions.d/crm.fish
/usr/share/zsh/site-functions/_crm
%dir /etc/crm
%dir %attr(0700,root,root) /etc/crm/witness
%dir %attr(0700,root,root) /var/lib/crm

%changelog
* Sat Dec 26 2026 The crm authors - %{crm_version}-1
- See CHANGELOG.md.
