# For packaging/build-rpm, which supplies the finished files.
%global debug_package %{nil}
%global __os_install_post %{nil}
%global _build_id_links none
%global _binary_payload w6.gzdio

Name: postroad
Version: %{postroad_version}
Release: 1
Summary: Message broker that connects sites
License: MIT OR Apache-2.0
Requires: util-linux
Requires(pre): /usr/sbin/useradd
Requires(post): coreutils, sed

%description
Stores, filters and routes messages between queues, channels and topics, and
delivers each one exactly once, also to brokers at other sites. Clients use
AMQP 1.0, MQTT, STOMP or OpenWire.

%install
cp -a %{_sourcedir}/files/. %{buildroot}
mv %{buildroot}/lib %{buildroot}/usr/lib
mv %{buildroot}/usr/share/zsh/vendor-completions %{buildroot}/usr/share/zsh/site-functions

%pre
getent passwd postroad > /dev/null ||
  useradd --system --user-group --home-dir /var/lib/postroad --no-create-home --shell /sbin/nologin postroad

%post
# The Debian script has a second argument only for an upgrade.
if [ "$1" -gt 1 ]; then set -- configure upgrade; else set -- configure; fi
%include %{_sourcedir}/postinst

%preun
if [ "$1" = 0 ] && [ -d /run/systemd/system ]; then systemctl disable --now postroad; fi

%postun
if [ -d /run/systemd/system ]; then systemctl daemon-reload; fi

%files
%defattr(-,root,root,-)
/usr/bin/postroad
/usr/lib/systemd/system/postroad.service
/usr/share/bash-completion/completions/postroad
/usr/share/doc/postroad
/usr/share/fish/vendor_completions.d/postroad.fish
/usr/share/man/man1/*
/usr/share/postroad
/usr/share/zsh/site-functions/_postroad
