# Creates a server's files in the current directory. $id is the number of its node.
mkdir tmp
cat >my.cnf <<END
[mysqld]
server_id=$id
log_bin=binlog
relay_log=relay
sync_binlog=1
read_only=1
skip_name_resolve
tmpdir=$PWD/tmp
innodb_buffer_pool_size=32M
innodb_log_file_size=16M
END
# Only the shell agent uses repl@localhost.
cat >accounts.sql <<END
FLUSH PRIVILEGES;
CREATE DATABASE shop;
CREATE TABLE shop.counter (id INT PRIMARY KEY, n INT);
INSERT INTO shop.counter VALUES (1, 0);
CREATE USER app@'%';
GRANT ALL ON shop.* TO app@'%';
CREATE USER repl@'%' IDENTIFIED BY 'secret', repl@localhost IDENTIFIED BY 'secret';
GRANT ${grants:-REPLICATION SLAVE} ON *.* TO repl@'%';
GRANT RELOAD, PROCESS, SUPER, READ_ONLY ADMIN, BINLOG MONITOR, SLAVE MONITOR, REPLICATION SLAVE ADMIN ON *.* TO repl@localhost;
END
TMPDIR=$PWD/tmp mariadb-install-db --no-defaults --datadir="$PWD/data" --skip-test-db \
    --innodb-buffer-pool-size=32M --innodb-log-file-size=16M --extra-file=accounts.sql
chown -R mysql: .
(umask 077; echo secret >password)
