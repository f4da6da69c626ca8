//! Maintains a view over files of Debezium events with the dbsp crate, and prints its rows as CSV.
//!
//!     bench-dbsp join|top FOLDER STEP
//!
//! `sabot-bench dbsp` writes the files, and runs the same views in SQL. Each step of the circuit takes
//! up to STEP events from each file. As in a Feldera table with a primary key, an event replaces or
//! deletes the row of its key. One worker runs the circuit, and all state stays in memory.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::fs::File;
use std::hash::Hash;
use std::io::{BufRead, BufReader, BufWriter, Write, stdout};
use std::path::Path;

use anyhow::{Context, Result, bail};
use dbsp::mimalloc::MiMalloc;
use dbsp::operator::Update;
use dbsp::utils::{Tup2, Tup3};
use dbsp::{DBData, IndexedZSetReader, MapHandle, Runtime, ZWeight};
use serde::Deserialize;
use serde::de::DeserializeOwned;

// Feldera's pipelines use this allocator.
#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

#[derive(Deserialize)]
struct Event<Row> {
    before: Option<Key>,
    after: Option<Row>,
}

#[derive(Deserialize)]
struct Key {
    id: i64,
}

// The rows have only the columns that the views read.

#[derive(Deserialize)]
struct Order {
    id: i64,
    customer: i64,
    product: i64,
    cents: i64,
}

#[derive(Deserialize)]
struct Customer {
    id: i64,
    region: String,
}

#[derive(Deserialize)]
struct Product {
    id: i64,
    category: String,
}

/// Table feeds a file of events to an input of the circuit.
struct Table<Row, V: DBData> {
    file: BufReader<File>,
    input: MapHandle<i64, V, i64>,
    split: fn(Row) -> (i64, V),
}

impl<Row: DeserializeOwned, V: DBData> Table<Row, V> {
    fn open(path: &Path, input: MapHandle<i64, V, i64>, split: fn(Row) -> (i64, V)) -> Result<Self> {
        let file = File::open(path).with_context(|| format!("open {}", path.display()))?;
        Ok(Self { file: BufReader::with_capacity(1 << 20, file), input, split })
    }

    /// Passes up to `limit` events to the circuit, and returns their number.
    fn feed(&mut self, limit: usize) -> Result<usize> {
        let mut changes = Vec::new();
        let mut line = String::new();
        while changes.len() < limit && self.file.read_line(&mut line)? > 0 {
            let event: Event<Row> = serde_json::from_str(&line)?;
            changes.push(match (event.before, event.after.map(self.split)) {
                (_, Some((id, value))) => Tup2(id, Update::Insert(value)),
                (Some(key), None) => Tup2(key.id, Update::Delete),
                (None, None) => bail!("an event has no row: {line}"),
            });
            line.clear();
        }
        let count = changes.len();
        self.input.append(&mut changes);
        Ok(count)
    }
}

/// Adds a change to the current rows of a view.
fn apply<Row: Eq + Hash>(view: &mut HashMap<Row, ZWeight>, row: Row, weight: ZWeight) {
    match view.entry(row) {
        Entry::Occupied(entry) if *entry.get() + weight == 0 => drop(entry.remove()),
        entry => *entry.or_default() += weight,
    }
}

/// The number and the sum of the orders, by the customer's region and the product's category.
fn join(folder: &Path, step: usize, out: &mut impl Write) -> Result<()> {
    let (mut circuit, (orders, customers, products, output)) = Runtime::init_circuit(1, |circuit| {
        let (orders, order_input) = circuit.add_input_map::<i64, Tup3<i64, i64, i64>, i64, _>(|_, _| {});
        let (customers, customer_input) = circuit.add_input_map::<i64, String, i64, _>(|_, _| {});
        let (products, product_input) = circuit.add_input_map::<i64, String, i64, _>(|_, _| {});
        let totals = orders
            .map_index(|(_, order)| (order.0, Tup2(order.1, order.2)))
            .join_index(&customers, |_, order, region| Some((order.0, Tup2(region.clone(), order.1))))
            .join_index(&products, |_, order, category| Some((Tup2(order.0.clone(), category.clone()), order.1)))
            .aggregate_linear_postprocess(|cents: &i64| Tup2(1i64, *cents), |totals: Tup2<i64, i64>| totals);
        Ok((order_input, customer_input, product_input, totals.accumulate_output()))
    })?;
    let mut orders =
        Table::open(&folder.join("orders.jsonl"), orders, |o: Order| (o.id, Tup3(o.customer, o.product, o.cents)))?;
    let mut customers = Table::open(&folder.join("customers.jsonl"), customers, |c: Customer| (c.id, c.region))?;
    let mut products = Table::open(&folder.join("products.jsonl"), products, |p: Product| (p.id, p.category))?;
    let mut view = HashMap::new();
    while orders.feed(step)? + customers.feed(step)? + products.feed(step)? > 0 {
        circuit.transaction()?;
        for (group, totals, weight) in output.concat().iter() {
            apply(&mut view, (group, totals), weight);
        }
    }
    for ((group, totals), copies) in view {
        for _ in 0..copies.abs() {
            writeln!(out, "{},{},{},{}", group.0, group.1, totals.0, totals.1)?;
        }
    }
    Ok(())
}

/// The three largest orders of each customer. Of equal orders, the one with the lower id wins.
fn top(folder: &Path, step: usize, out: &mut impl Write) -> Result<()> {
    let (mut circuit, (orders, output)) = Runtime::init_circuit(1, |circuit| {
        let (orders, input) = circuit.add_input_map::<i64, Tup2<i64, i64>, i64, _>(|_, _| {});
        let best = orders.map_index(|(id, order)| (order.0, Tup2(-order.1, *id))).topk_asc(3);
        Ok((input, best.accumulate_output()))
    })?;
    let mut orders = Table::open(&folder.join("orders.jsonl"), orders, |o: Order| (o.id, Tup2(o.customer, o.cents)))?;
    let mut view = HashMap::new();
    while orders.feed(step)? > 0 {
        circuit.transaction()?;
        for (customer, order, weight) in output.concat().iter() {
            apply(&mut view, (customer, order), weight);
        }
    }
    for ((customer, order), copies) in view {
        for _ in 0..copies.abs() {
            writeln!(out, "{customer},{},{}", order.1, -order.0)?;
        }
    }
    Ok(())
}

fn main() -> Result<()> {
    let args: Vec<String> = std::env::args().collect();
    let [_, view, folder, step] = args.as_slice() else {
        bail!("usage: bench-dbsp join|top FOLDER STEP");
    };
    let mut out = BufWriter::new(stdout().lock());
    match view.as_str() {
        "join" => join(Path::new(folder), step.parse()?, &mut out)?,
        "top" => top(Path::new(folder), step.parse()?, &mut out)?,
        _ => bail!("there is no view {view:?}"),
    }
    Ok(out.flush()?)
}
