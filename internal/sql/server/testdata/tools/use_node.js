// Prints the columns and rows that node-postgres finds. The arguments are a URL and the folder of the module.
const {Pool} = require(process.argv[3]);

async function main() {
  const pool = new Pool({connectionString: process.argv[2]});
  const tables = await pool.query(
    "select oid::regclass as name from pg_class where relkind = any($1) and oid >= $2 order by relname", [["r", "v", "m"], 16384]);
  for (const {name} of tables.rows) {
    const columns = await pool.query(
      "select attname, attnum, atttypid::regtype from pg_attribute where attrelid = $1::regclass and attnum > 0 order by 2", [name]);
    console.log(name, columns.rows, (await pool.query(`select * from ${name} order by 1`)).rows);
  }
  await pool.end();
}

main();
