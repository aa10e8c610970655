-- Every kind of object, engine and column that Debian's server has. The database is `shop`.
SET NAMES utf8mb4;
INSTALL SONAME 'ha_archive';
INSTALL SONAME 'ha_blackhole';

CREATE TABLE kinds (
    id INT AUTO_INCREMENT PRIMARY KEY, tiny TINYINT, big BIGINT UNSIGNED, money DECIMAL(30, 9),
    x FLOAT, y DOUBLE, flags BIT(9), day DATE, at TIMESTAMP(6), moment DATETIME(3), span TIME,
    vintage YEAR, latin CHAR(5) CHARSET latin1, wide VARCHAR(9) CHARSET utf16, raw VARBINARY(9),
    kind ENUM('b', 'ä'), marks SET('x', 'y'), host INET6, old_host INET4, token UUID,
    hidden INT INVISIBLE DEFAULT 3, CHECK (tiny <> 99));
INSERT INTO kinds VALUES (NULL, -1, 18446744073709551615, 1 / 3, 1234567, PI(), 257, '0000-00-00',
    NOW(6), NOW(3), '-838:59:59', 1999, 'ü', '😀', x'00ff27', 'ä', 'x,y', '::1', '192.0.2.1', UUID());
INSERT INTO kinds () VALUES ();
CREATE TABLE in_memory LIKE kinds;
ALTER TABLE in_memory ENGINE = MEMORY;
INSERT INTO in_memory SELECT * FROM kinds;

CREATE TABLE texts (
    id INT PRIMARY KEY, parent INT, body LONGTEXT, packed BLOB COMPRESSED, doc JSON,
    place POINT NOT NULL, twice INT AS (2 * id) STORED, thrice INT AS (3 * id) VIRTUAL,
    FULLTEXT (body), SPATIAL (place), UNIQUE (doc), FOREIGN KEY (parent) REFERENCES kinds (id));
INSERT INTO texts (id, parent, body, packed, doc, place)
    VALUES (1, 1, REPEAT('needle ', 300000), 'b', '{"a": 1}', POINT(1, 2));
CREATE TABLE large (n INT PRIMARY KEY, b BLOB)
    SELECT seq AS n, RANDOM_BYTES(500) AS b FROM seq_1_to_50000;
CREATE TABLE squeezed ROW_FORMAT = COMPRESSED SELECT seq FROM seq_1_to_999;
CREATE TABLE sparse PAGE_COMPRESSED = 1 SELECT seq FROM seq_1_to_999;
CREATE TABLE parts PARTITION BY HASH (seq) PARTITIONS 3 SELECT seq FROM seq_1_to_99;
CREATE TABLE elsewhere DATA DIRECTORY = '/run/lock/mysql/elsewhere' SELECT seq FROM seq_1_to_9;
CREATE TABLE past (x FLOAT) WITH SYSTEM VERSIONING;
INSERT INTO past VALUES (1234567);
DELETE FROM past;
CREATE TABLE periods (a DATE, b DATE, PERIOD FOR p (a, b));

CREATE TABLE `odd näme` (n INT AUTO_INCREMENT PRIMARY KEY) ENGINE = MyISAM;
CREATE TABLE merged (n INT AUTO_INCREMENT PRIMARY KEY) ENGINE = MRG_MyISAM UNION = (`odd näme`);
CREATE TABLE aria (n INT AUTO_INCREMENT PRIMARY KEY) ENGINE = Aria;
CREATE TABLE plain (n INT NOT NULL) ENGINE = CSV;
CREATE TABLE archived (n INT) ENGINE = ARCHIVE;
CREATE TABLE nothing (n INT) ENGINE = BLACKHOLE;
CREATE TABLE `a``b` (`c``d` INT) SELECT 1 AS `c``d`;
CREATE TABLE `e``f` ENGINE = MEMORY SELECT * FROM `a``b`;
CREATE TABLE ticks (n INT AUTO_INCREMENT PRIMARY KEY);
CREATE TABLE swapped SELECT 1 AS n;
CREATE TABLE spare SELECT 2 AS n;
CREATE SEQUENCE numbers NOCACHE;

CREATE VIEW z AS SELECT * FROM `odd näme`;
CREATE VIEW a AS SELECT * FROM z;
CREATE TABLE dropped (n INT);
CREATE VIEW stale AS SELECT * FROM dropped;
DROP TABLE dropped;
CREATE TRIGGER t AFTER INSERT ON aria FOR EACH ROW INSERT INTO `odd näme` VALUES ();
CREATE FUNCTION f() RETURNS INT DETERMINISTIC RETURN 7;
CREATE PROCEDURE p() SELECT 1;
CREATE ROLE clerk;
GRANT SELECT (tiny) ON shop.kinds TO clerk;
CREATE SERVER other FOREIGN DATA WRAPPER mysql OPTIONS (HOST 'other');

INSERT INTO mysql.time_zone VALUES (1, 'N');
INSERT INTO mysql.time_zone_name VALUES ('Shop/Office', 1);
INSERT INTO mysql.time_zone_transition_type VALUES (1, 0, 3600, 0, 'OFF');
SET time_zone = 'Shop/Office';
CREATE EVENT e ON SCHEDULE EVERY 1 SECOND DO INSERT INTO ticks VALUES ();
CREATE DATABASE `no tables`;
