import java.sql.*;
import java.util.*;

/** Prints what DatabaseMetaData reports. The arguments are a URL, a user and a password. */
public class Metadata {
    static void print(ResultSet rows, String... omitted) throws SQLException {
        ResultSetMetaData columns = rows.getMetaData();
        while (rows.next()) {
            for (int i = 1; i <= columns.getColumnCount(); i++) {
                if (!List.of(omitted).contains(columns.getColumnLabel(i).toUpperCase())) {
                    System.out.print(rows.getString(i) + " ");
                }
            }
            System.out.println();
        }
    }

    public static void main(String[] args) throws SQLException {
        try (Connection c = DriverManager.getConnection(args[0], args[1], args[2])) {
            DatabaseMetaData meta = c.getMetaData();
            print(meta.getSchemas());
            for (String schema : List.of("public", "shop")) {
                print(meta.getTables(null, schema, "%", new String[] {"TABLE", "VIEW", "MATERIALIZED VIEW"}));
                print(meta.getColumns(null, schema, "%", "%"));
                print(meta.getFunctions(null, schema, "%"));
                print(meta.getFunctionColumns(null, schema, "%", "%"));
                print(meta.getProcedures(null, schema, "%"));
                print(meta.getProcedureColumns(null, schema, "%", "%"));
                print(meta.getUDTs(null, schema, "%", new int[] {Types.DISTINCT}));
                print(meta.getTablePrivileges(null, schema, "%"));
            }
            print(meta.getPrimaryKeys(null, "public", "goals"));
            print(meta.getBestRowIdentifier(null, "public", "goals", 0, true));
            print(meta.getImportedKeys(null, "public", "goals"));
            print(meta.getExportedKeys(null, "public", "goals"));
            print(meta.getColumnPrivileges(null, "public", "goals", "city"));
            print(meta.getIndexInfo(null, "public", "goals", false, true), "PAGES");
            print(meta.getIndexInfo(null, "shop", "orders", false, true), "PAGES");
            System.out.println(meta.getTypeInfo().next() + " " + meta.getCatalogs().next());
            System.out.println(meta.getMaxColumnNameLength() + " " + meta.getDefaultTransactionIsolation());
            System.out.println(new TreeSet<>(List.of(meta.getSQLKeywords().split(","))));
            for (String table : List.of("samples", "shop.cities", "shop.orders")) {
                ResultSet rows = c.createStatement().executeQuery("select * from " + table + " order by 1");
                for (int i = 1; i <= rows.getMetaData().getColumnCount(); i++) {
                    System.out.println(rows.getMetaData().getColumnTypeName(i));
                }
                print(rows);
            }
        }
    }
}
