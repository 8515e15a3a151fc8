//! Text around the statements, Oracle's syntax, and dumps of several databases.

use super::*;

#[test]
fn text_that_changes_no_data_is_skipped() {
    for noise in [
        "mysqldump: [Warning] Using a password on the command line interface can be insecure.\r\n",
        "/usr/bin/mysqldump: Deprecated program name. It's going to be removed\n",
        "mysqldump: Error: 'Access denied; you need the PROCESS privilege' when trying to dump tablespaces\n",
        "Warning: Using a password on the command line interface can be insecure.\n",
        "Enter password: ",
        "Password: \n",
        "REM INSERTING into CONFIG_INFO\nSET DEFINE OFF;\n",
        "prompt It's loading\nset feedback off\nset define off\n",
        "exit\n",
        "CREATE OR REPLACE EDITIONABLE TRIGGER t BEFORE INSERT OR UPDATE ON config_info FOR EACH ROW\n\
         BEGIN\n  SELECT s.nextval / 1 INTO :new.id FROM dual;\nEND;\n/\nALTER TRIGGER t ENABLE;\n",
        "CREATE PROCEDURE p IS n NUMBER; BEGIN DELETE FROM other; END;\n/\n",
        "BEGIN EXECUTE IMMEDIATE 'DROP SEQUENCE s'; EXCEPTION WHEN OTHERS THEN NULL; END;\n/\n",
        "DECLARE n NUMBER; BEGIN NULL; END;\n/\n",
        "CREATE TRIGGER t BEFORE UPDATE ON config_info FOR EACH ROW EXECUTE FUNCTION f();\n",
        "REPLACE INTO tenant_info (id, tenant_id, gmt_create) VALUES (s.nextval, '', unix_timestamp()*1000 + 1);",
    ] {
        let records = read(format!("{noise}{INSERT} (1, 'a', 'x');\n{noise}{INSERT} (2, 'b', 'y');\n"));
        assert_eq!(contents(&records).into_values().collect::<String>(), "xy", "{noise}");
    }
}

#[test]
fn text_that_may_hide_or_change_rows_is_an_error() {
    for (second_line, reason) in [
        ("mysqldump: Got error: 1044: Access denied when using LOCK TABLES", "rows may be missing"),
        ("Enter password: -- MySQL dump 10.13", "Dump completed"),
        ("BEGIN DELETE FROM nacos.config_info; END;\n/", "may change Nacos's tables"),
        ("BEGIN EXECUTE IMMEDIATE 'DELETE FROM config_info'; END;\n/", "may change Nacos's tables"),
        ("BEGIN NULL; END; INSERT INTO config_info VALUES (2); BEGIN NULL; END;\n/", "may change"),
        ("CREATE TRIGGER t BEFORE INSERT ON x BEGIN NULL; END;", "never ends with a line `/`"),
        ("INSERT INTO config_info (data_id, content) VALUES ('b', 'x' + 'y');", "expression"),
        ("INSERT INTO `config_info` (data_id, content) VALUES ('b', 'x' || 'y');", "expression"),
        ("INSERT INTO [dbo].[config_info] ([id]) VALUES (2);", "SQL Server"),
        ("IF EXISTS (SELECT 1) DROP TABLE [dbo].[users]", "SQL Server"),
        ("SET IDENTITY_INSERT [dbo].[users] ON", "SQL Server"),
    ] {
        assert_fails(format!("{INSERT} (1, 'a', 'x');\n{second_line}"), 2, reason);
    }
}

#[test]
fn oracle_joins_strings_and_orders_times_by_their_format() {
    for time in [
        "to_date('01/03/2024 14:05:06', 'dd/mm/yyyy hh24:mi:ss')",
        "to_date('03/01/2024 14:05:06', 'MM/DD/YYYY HH24:MI:SS')",
        "to_timestamp('01-MAR-24 02.05.06.000000000 PM', 'DD-MON-RR HH.MI.SSXFF AM')",
        "to_timestamp('01-3月 -24 02.05.06.000000000 下午', 'DD-MON-RR HH.MI.SSXFF AM')",
        "to_date('2024-03-01 14:05:06', 'SYYYY-MM-DD HH24:MI:SS')",
    ] {
        let records = read(format!(
            "INSERT INTO config_info (data_id, content, gmt_modified) \
             VALUES ('a', TO_CLOB('it''s ') || TO_CLOB('C:\\new') || '!', {time});"
        ));
        let version = &select!(records, Config)[0].version;
        assert_eq!((&*version.content, version.modified), ("it's C:\\new!", Some(Millis(1_709_273_106_000))));
    }
}

#[test]
fn one_of_several_databases_can_be_selected() {
    let read = |dump: &str, database: &str| {
        let options = DumpOptions { database: Some(database.into()), ..DumpOptions::default() };
        read_with_options(dump.as_bytes(), &options, &Selection::default())
    };
    for switch in ["USE `NAME`;", "\\connect NAME\n"] {
        let [shop, nacos, test] = ["shop", "Nacos", "test"].map(|name| switch.replace("NAME", name));
        let dump = format!(
            "{shop} INSERT INTO users (id) VALUES (1); {nacos} {INSERT} (1, 'a', 'x'); \
             {test} DROP TABLE config_info; {INSERT} (1, 'a', 'y');"
        );
        assert_fails(&dump, dump.lines().count().min(2) as u64, "--database");
        assert_eq!(contents(&read(&dump, "Nacos").unwrap())["a"], "x");
        assert!(read(&dump, "typo").unwrap_err().to_string().contains("named typo"));
    }
    let unnamed = read(&format!("{INSERT} (1, 'a', 'x');"), "nacos");
    assert!(unnamed.unwrap_err().to_string().contains("omit --database"));
}
