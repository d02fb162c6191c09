"""Small dumps for MariaDB. Each has one habit of a real server or dump program."""

_LAX = "/*!40101 SET SQL_MODE='NO_AUTO_VALUE_ON_ZERO' */;\n/*!40111 SET SQL_NOTES=0 */;\n"
_ADMINER = "-- Adminer 4.8.1 MySQL 8.0.30 dump\n\nCREATE TABLE t (n int);\n"
_MEMBERS = "CREATE TABLE members (id char(9) PRIMARY KEY) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4"
_MIGRATION = """
create table a (m char(9), foreign key (m) references members (id));
create table b (m char(9), foreign key (m) references members (id)) charset utf8mb4;
select collation(id) from members;
"""
_DEPOT = "-- Host: localhost    Database: depot\nCREATE TABLE parcels (id int);\n"
_WIDE = ",".join(f"c{n} text" for n in range(20))

#: Each has the dump, statements for the imported database, and their output.
WORKING = {
    "emoji in utf8": (
        f"SET NAMES utf8;\n{_LAX}CREATE TABLE t (a text) CHARSET=utf8mb4;\n"
        "INSERT INTO t VALUES ('tea 🎉');\nCREATE VIEW v AS SELECT '🎉' a;\n"
        "CREATE VIEW w AS SELECT 'a' COLLATE utf8_bin a;",
        "select * from t, v, w",
        "tea 🎉 🎉 a",
    ),
    "empty enum and generated column": (
        f"{_LAX}CREATE TABLE t (e enum('a'), n int, g int AS (n + 1));\n"
        "INSERT INTO t VALUES ('',1,2),('a',2,3);",
        "select e + 0, g from t",
        "0 2 1 3",
    ),
    "padded text": (
        "CREATE TABLE t (a varchar(2));\nINSERT INTO t VALUES ('ab   ');",
        "select length(a) from t",
        "2",
    ),
    "declared collation": (
        "CREATE DATABASE /*!32312 IF NOT EXISTS*/ `club` /*!40100 DEFAULT CHARACTER SET utf8mb4 "
        "COLLATE utf8mb4_unicode_ci */;\nUSE `club`;\nCREATE TABLE t (a text) CHARSET=latin1;",
        "select @@collation_database",
        "utf8mb4_unicode_ci",
    ),
    "collation of MySQL 5": (
        f"-- Server version\t5.7.44\n{_MEMBERS};\nINSERT INTO members VALUES ('Masse'),('Maße');",
        _MIGRATION,
        "utf8mb4_general_ci utf8mb4_general_ci",
    ),
    "collation of MySQL 8, routines first": (
        "-- Server version: 8.4.2\nCREATE FUNCTION f(a char(9), b char(9) CHARSET utf8mb4) RETURNS "
        "int RETURN (SELECT count(*) FROM members WHERE id = a AND id = b);\n"
        f"{_MEMBERS} COLLATE=utf8mb4_0900_ai_ci;\nINSERT INTO members VALUES ('m');",
        _MIGRATION + "select f('M', 'M')",
        "utf8mb4_0900_ai_ci 1",
    ),
    "tables without a collation": (
        "CREATE TABLE a (s text, b char(1) COLLATE ascii_bin);\n"
        "CREATE TABLE b (s text) CHARSET=latin1;\nCREATE TABLE c (s text);",
        "select collation(max(a.s)), collation(max(c.s)), @@collation_database from a, c",
        " ".join(3 * ["utf8mb4_uca1400_ai_ci"]),
    ),
    "old name": (
        f"{_DEPOT}CREATE TABLE `depot`.`depot` (id int, at date);\nDELIMITER ;;\n"
        "/*!50003 CREATE*/ /*!50017 DEFINER=`depot`@`%`*/ /*!50003 TRIGGER n AFTER INSERT ON "
        "parcels FOR EACH ROW INSERT INTO `depot`.`depot` VALUES (NEW.id, '2020-01-01') */;;\n"
        "CREATE FUNCTION f() RETURNS int RETURN (SELECT extract(year FROM depot.at) FROM depot);;\n"
        "CREATE VIEW v AS SELECT depot.id, depot.f() y, 'depot.id' s FROM (depot.depot);;\n",
        "insert into parcels values (7); select * from v",
        "7 2020 depot.id",
    ),
    "other engines": (
        "SET SQL_MODE='TRADITIONAL';\nCREATE TABLE t (n int) ENGINE=MyISAM;\nDELIMITER ;;\n"
        "/*!50003 SET sql_mode = 'STRICT_TRANS_TABLES,NO_ENGINE_SUBSTITUTION' */ ;;\n"
        "CREATE PROCEDURE p() BEGIN\nCREATE TEMPORARY TABLE s ENGINE=MEMORY ROW_FORMAT=FIXED\n"
        "SELECT 42 n;\nSELECT n FROM s;\nEND ;;\n",
        "call p()",
        "42",
    ),
    "row formats": (
        "CREATE TABLE a (n int) ENGINE=MyISAM ROW_FORMAT=FIXED KEY_BLOCK_SIZE=1024;\n"
        "CREATE TABLE b (n int) ENGINE=Aria PAGE_CHECKSUM=1 ROW_FORMAT=PAGE TRANSACTIONAL=1;\n"
        f"CREATE TABLE c ({_WIDE}) ROW_FORMAT=COMPACT COMMENT 'ROW_FORMAT=FIXED';",
        "alter table a add m int; alter table b add m int; alter table c add m int, force;"
        "select table_comment from information_schema.tables where table_name = 'c'",
        "ROW_FORMAT=FIXED",
    ),
    "columns of later MySQL": (
        "CREATE TABLE t (n int /*!50705 , m int */, h int /*!80023 INVISIBLE */);\n"
        "INSERT INTO t VALUES (1 /*!50705 , 2 */);",
        "select * from t",
        "1 2",
    ),
    "phpMyAdmin 3.3": (
        "-- phpMyAdmin SQL Dump\n-- version 3.3.9\n"
        "/*!40101 SET @OLD_CHARACTER_SET_CLIENT=@@CHARACTER_SET_CLIENT */;\n"
        "CREATE TABLE t SELECT 1 n;\n",
        "select n from t",
        "1",
    ),
    "definer on its own line": (
        "CREATE\n  ALGORITHM = UNDEFINED\n  DEFINER = `root`@`localhost`\nVIEW v AS SELECT 1 n;",
        "select n from v",
        "1",
    ),
}

#: Each has the dump, and a part of its error.
REJECTED = {
    "emoji in a narrow column": (
        f"{_LAX}CREATE TABLE t (a text) CHARSET=utf8;\nINSERT INTO t VALUES ('🎉');",
        "line 4 would change a value (warning 1366)",
    ),
    "undeclared Latin-1": (
        f"{_LAX}CREATE TABLE t (a text);\nINSERT INTO t VALUES ('K\udcf6ln');",
        "SET NAMES latin1",
    ),
    "rounding": (
        f"{_LAX}CREATE TABLE t (n decimal(4,1));\nINSERT INTO t VALUES (1.25);",
        "warning 1265",
    ),
    "unknown enum member": (
        f"{_LAX}CREATE TABLE t (e enum('a'));\nINSERT INTO t VALUES ('b');",
        "warning 1265",
    ),
    "cut text next to an empty one": (
        f"{_LAX}CREATE TABLE t (a char(1));\nINSERT INTO t VALUES (''),('ab');",
        "warning 1265",
    ),
    "ignored duplicate": (
        "SET UNIQUE_CHECKS=0, FOREIGN_KEY_CHECKS=0;\n"
        "CREATE TABLE t (n int PRIMARY KEY, a char(1) UNIQUE);\n"
        "INSERT IGNORE INTO t VALUES (1,'a'),(2,'A');",
        "warning 1062",
    ),
    "other database": (
        f"{_DEPOT}CREATE TRIGGER n AFTER INSERT ON parcels FOR EACH ROW DELETE FROM audit.log;",
        "the trigger n at line 3 uses the database audit",
    ),
    "old name in dynamic SQL": (
        f"{_DEPOT}CREATE PROCEDURE p() EXECUTE IMMEDIATE 'DELETE FROM depot.parcels';",
        "the procedure p at line 3",
    ),
    "ambiguous old name": (
        f"{_DEPOT}CREATE PROCEDURE p() SELECT 1 FROM parcels depot, depot.parcels;",
        "the procedure p at line 3",
    ),
    "MERGE": (
        "CREATE TABLE a (n int);\nCREATE TABLE t (n int) ENGINE=MRG_MyISAM UNION=(a);",
        "line 2 has the engine MRG_MyISAM",
    ),
    "encrypted table": ("CREATE TABLE t (n int) /*!80016 ENCRYPTION='Y' */;", "ENCRYPTION"),
    "row that no migration accepts": (
        f"CREATE TABLE t ({','.join(f'c{n} varchar(60)' for n in range(40))});",
        "innodb_strict_mode=OFF",
    ),
    "cut after a row": ("CREATE TABLE t (n int);\nINSERT INTO t VALUES\n(1),\n(2)", "truncated"),
    "Adminer cut after a statement": (_ADMINER, "truncated"),
}
