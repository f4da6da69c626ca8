"""Appends rows to a table of Delta Lake, which it creates if necessary.

Each output is a commit, so run the job with a long checkpoint interval. Needs: pip install deltalake pyarrow
"""

from deltalake import CommitProperties, DeltaTable, Transaction, write_deltalake
from deltalake.exceptions import CommitFailedError

import sabot_stream as sabot


def transaction_of(output_id):
    """Splits an id into its sequence and its number there. The table remembers the last number of each."""
    sequence, _, rest = output_id.rpartition("-")
    number, _, part = rest.partition("_")
    return Transaction(sequence, int(number) * 1_000_000 + int(part or 0))


class Table:
    def __init__(self, url):
        self.url, self.table = url, None

    def write(self, output_id, rows):
        try:
            if self.table is None:
                self.table = DeltaTable.create(self.url, rows.schema, mode="ignore")
            self.table.update_incremental()
            transaction = transaction_of(output_id)
            last = self.table.transaction_version(transaction.app_id)
            if last is not None and last >= transaction.version:
                return
            # If another process has committed since the test above, it may have written this very output.
            properties = CommitProperties(app_transactions=[transaction], max_commit_retries=0)
            write_deltalake(self.table, rows, mode="append", commit_properties=properties)
        except CommitFailedError as e:
            raise sabot.Retry(str(e)) from e
