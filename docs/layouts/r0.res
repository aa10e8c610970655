resource r0 {
  device /dev/drbd0 minor 0;
  meta-disk internal;
  options {
    on-no-data-accessible suspend-io;
  }
  net {
    protocol C;
    # Notice a dead peer in about three seconds instead of six.
    timeout 20;
    ping-int 1;
    ping-timeout 10;
    connect-int 2;
    after-sb-0pri disconnect;
    after-sb-1pri disconnect;
    after-sb-2pri disconnect;
  }
  disk {
    fencing resource-and-stonith;
    on-io-error detach;
    # By default a busy disk slows a resync down to 250 KiB a second.
    c-min-rate 10M;
    c-max-rate 100M;
    # By default a resync needs minutes to reach that rate.
    c-fill-target 1M;
  }
  startup {
    wfc-timeout 30;
    degr-wfc-timeout 30;
  }
  handlers {
    fence-peer "/usr/lib/crm/crm-fence-peer";
    after-resync-target "/usr/lib/crm/crm-unfence-peer";
  }
  on alpha {
    disk /dev/sda7;
    address ipv4 10.0.0.1:7788;
  }
  on beta {
    disk /dev/sda7;
    address ipv4 10.0.0.2:7788;
  }
}
