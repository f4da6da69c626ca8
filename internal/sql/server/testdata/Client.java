import java.math.BigDecimal;
import java.sql.*;

/** Checks the server at the URL in the first argument with the JDBC driver of Postgres. */
public class Client {
    static void check(String want, ResultSet rows, String... columns) throws SQLException {
        String got = "";
        while (rows.next()) {
            for (String column : columns) {
                got += rows.getString(column) + " ";
            }
        }
        assert got.trim().equals(want) : got;
    }

    public static void main(String[] args) throws SQLException {
        try (Connection c = DriverManager.getConnection(args[0])) {
            assert c.isValid(60) && c.getSchema().equals("public");
            assert c.getTransactionIsolation() == Connection.TRANSACTION_READ_COMMITTED;
            DatabaseMetaData meta = c.getMetaData();
            check("totals MATERIALIZED VIEW users TABLE",
                meta.getTables(null, "public", "%", new String[] {"TABLE", "MATERIALIZED VIEW"}), "TABLE_NAME", "TABLE_TYPE");
            check("id int4 NO name text NO score numeric YES tags _text YES",
                meta.getColumns(null, "public", "users", "%"), "COLUMN_NAME", "TYPE_NAME", "IS_NULLABLE");
            check("information_schema pg_catalog public", meta.getSchemas(), "TABLE_SCHEM");

            c.createStatement().execute("create temporary table guests as table users");
            c.setAutoCommit(false);
            PreparedStatement insert = c.prepareStatement("insert into guests (id, name, score) values (?, ?, ?)");
            for (int i = 4; i < 8; i++) {
                insert.setInt(1, i);
                insert.setString(2, "u" + i);
                insert.setBigDecimal(3, new BigDecimal("-0.25"));
                insert.addBatch();
            }
            assert insert.executeBatch().length == 4;
            c.commit();

            // The driver switches to named statements and binary results after five runs.
            PreparedStatement query = c.prepareStatement("select id, score from guests where id > ? order by id");
            query.setFetchSize(2);
            for (int i = 0; i < 8; i++) {
                query.setLong(1, 4);
                check("5 -0.25 6 -0.25 7 -0.25", query.executeQuery(), "id", "score");
            }
            ResultSet json = c.createStatement().executeQuery("select '[1]'::jsonb, interval '1 day'");
            assert json.next() && json.getObject(1).toString().equals("[1]") && json.getObject(2) != null;
            assert json.getMetaData().getColumnTypeName(1).equals("jsonb");
            c.rollback();
        }
    }
}
