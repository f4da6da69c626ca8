"""Receives the messages of an SQS queue, and deletes them once the job has committed them.

The queue's visibility timeout should be several checkpoint intervals. Needs: pip install boto3
"""

import uuid
from contextlib import contextmanager
from datetime import datetime, timezone

import boto3
from botocore.config import Config
from botocore.exceptions import ClientError, ConnectionError, HTTPClientError

import sabot_stream as sabot


@contextmanager
def retrying():
    try:
        yield
    except (ConnectionError, HTTPClientError) as e:
        raise sabot.Retry(str(e)) from e
    except ClientError as e:
        if e.response["ResponseMetadata"]["HTTPStatusCode"] >= 500 or "Throttl" in e.response["Error"]["Code"]:
            raise sabot.Retry(str(e)) from e
        raise


def row_of(message):
    sent = datetime.fromtimestamp(int(message["Attributes"]["SentTimestamp"]) / 1000, timezone.utc)
    return {"id": message["MessageId"], "sent": sent, "body": message["Body"]}


class Queue:
    """A queue cannot resume, so a position only names a batch of messages that this instance holds."""

    def __init__(self, url, readers="1"):
        self.url, self.readers = url, int(readers)
        config = Config(connect_timeout=5, read_timeout=10, retries={"total_max_attempts": 1})
        self.sqs = boto3.client("sqs", config=config)
        self.receipts = {}  # by position, from oldest to newest

    def splits(self):
        return [str(i) for i in range(self.readers)]

    def read(self, split, position):
        while True:
            with retrying():
                messages = self.sqs.receive_message(
                    QueueUrl=self.url, MaxNumberOfMessages=10, WaitTimeSeconds=1, AttributeNames=["SentTimestamp"]
                ).get("Messages", [])
            if messages:
                position = uuid.uuid4().hex
                self.receipts[position] = [m["ReceiptHandle"] for m in messages]
            yield [row_of(m) for m in messages], position

    def committed(self, split, position):
        # A commit covers all earlier batches. A message that is not deleted returns, and id_column drops it.
        while position in self.receipts:
            oldest = self.receipts.pop(next(iter(self.receipts)))
            entries = [{"Id": str(i), "ReceiptHandle": receipt} for i, receipt in enumerate(oldest)]
            with retrying():
                self.sqs.delete_message_batch(QueueUrl=self.url, Entries=entries)
