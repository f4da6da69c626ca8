"""The other side of each recipe: python systems.py FUNCTION. A producer runs until its input closes."""

import json
import os
import random
import select
import sys
import time
from collections import Counter


def orders():
    print("ready", flush=True)
    n = 0
    while not select.select([sys.stdin], [], [], 0.03)[0]:
        n += 1
        yield {"id": n, "shop": f"shop{n % 3}", "cents": n}


def print_totals(rows):
    counts, cents = Counter(), Counter()
    for row in rows:
        counts[row["shop"]] += 1
        cents[row["shop"]] += row["cents"]
    for shop in sorted(counts):
        print(f"{shop},{counts[shop]},{cents[shop]}")


def produce_mongo():
    from pymongo import MongoClient

    client = MongoClient(os.environ["MONGO_URL"], w="majority")
    client.admin.command("replSetInitiate")
    while not client.admin.command("hello")["isWritablePrimary"]:
        time.sleep(0.05)
    collection = client.shop.orders
    # The copy takes several batches, and its ids have several types.
    ids = [f"old{n}" if n % 2 else -n for n in range(1, 5000)]
    collection.insert_many({"_id": key, "shop": "old", "cents": 1} for key in ids)
    for order in orders():
        ids.append(collection.insert_one(order).inserted_id)
        collection.update_one({"_id": random.choice(ids)}, {"$inc": {"cents": 7}, "$set": {"shop": order["shop"]}})
        collection.delete_one({"_id": ids.pop(random.randrange(len(ids)))})
    print_totals(collection.find())


def produce_sqs():
    import boto3

    sqs, sent = boto3.client("sqs"), []
    url = sqs.create_queue(QueueName="orders", Attributes={"VisibilityTimeout": "1"})["QueueUrl"]
    for order in orders():
        sqs.send_message(QueueUrl=url, MessageBody=json.dumps(order))
        sent.append(order)
    print_totals(sent)


def count_messages():
    import boto3

    names = ["ApproximateNumberOfMessages", "ApproximateNumberOfMessagesNotVisible"]
    counts = boto3.client("sqs").get_queue_attributes(QueueUrl=os.environ["QUEUE_URL"], AttributeNames=names)
    print(sum(map(int, counts["Attributes"].values())))


def produce_files():
    sent = []
    for order in orders():
        path = f"{os.environ['INPUT']}/{order['id']:06}"
        with open(path, "w") as f:
            print(json.dumps(order), file=f)
        os.rename(path, path + ".jsonl")
        sent.append(order)
    print_totals(sent)


def clickhouse():
    import clickhouse_connect

    return clickhouse_connect.get_client(dsn=os.environ["CLICKHOUSE_URL"])


def create_clickhouse():
    clickhouse().command("CREATE TABLE orders (id Int64, shop String, cents Int64) ENGINE = MergeTree ORDER BY id "
                         "SETTINGS non_replicated_deduplication_window = 1000")


def read_clickhouse():
    print_totals(clickhouse().query("SELECT * FROM orders").named_results())


def read_delta():
    from deltalake import DeltaTable

    print_totals(DeltaTable(os.environ["DELTA_URL"]).to_pyarrow_table(engine="datafusion").to_pylist())


globals()[sys.argv[1]]()
