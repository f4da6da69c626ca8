import jakarta.servlet.http.HttpServlet;
import jakarta.servlet.http.HttpServletRequest;
import jakarta.servlet.http.HttpServletResponse;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.util.Map;
import java.util.Objects;
import java.util.StringJoiner;
import org.apache.hadoop.conf.Configuration;
import org.apache.iceberg.BaseTable;
import org.apache.iceberg.StaticTableOperations;
import org.apache.iceberg.catalog.TableIdentifier;
import org.apache.iceberg.data.IcebergGenerics;
import org.apache.iceberg.hadoop.HadoopFileIO;
import org.apache.iceberg.inmemory.InMemoryCatalog;
import org.apache.iceberg.rest.RESTCatalogAdapter;
import org.apache.iceberg.rest.RESTCatalogServlet;
import org.eclipse.jetty.ee10.servlet.ServletContextHandler;
import org.eclipse.jetty.ee10.servlet.ServletHolder;
import org.eclipse.jetty.server.Server;

/**
 * Serves the REST catalog of Apache Iceberg. Arguments: a port, and the default location of tables.
 * GET /rows?table=NAME reads a table in a local folder with Iceberg's own reader.
 */
public class IcebergCatalog extends HttpServlet {
  private static final InMemoryCatalog catalog = new InMemoryCatalog();

  public static void main(String[] args) throws Exception {
    catalog.initialize("test", Map.of("warehouse", args[1]));
    var handler = new ServletContextHandler();
    handler.addServlet(new ServletHolder(new RESTCatalogServlet(new RESTCatalogAdapter(catalog))), "/*");
    handler.addServlet(new ServletHolder(new IcebergCatalog()), "/rows");
    var server = new Server(new InetSocketAddress("127.0.0.1", Integer.parseInt(args[0])));
    server.setHandler(handler);
    server.start();
  }

  @Override
  protected void doGet(HttpServletRequest request, HttpServletResponse response) throws IOException {
    var stored = (BaseTable) catalog.loadTable(TableIdentifier.parse(request.getParameter("table")));
    var files = new HadoopFileIO(new Configuration());
    var table = new BaseTable(new StaticTableOperations(stored.operations().current(), files, null), stored.name());
    response.setCharacterEncoding("UTF-8");
    try (var rows = IcebergGenerics.read(table).build()) {
      for (var row : rows) {
        var line = new StringJoiner("|");
        for (int i = 0; i < table.schema().columns().size(); i++) {
          line.add(Objects.toString(row.get(i), "~"));
        }
        response.getWriter().println(line);
      }
    }
  }
}
