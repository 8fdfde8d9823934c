"""S3 clients, with their default settings, use goosefs proxy. Who runs this says where it is:

TEST_PROXIES   host:port of two proxies, with a comma between
TEST_MOUNT     a mount of the same cluster
TEST_RCLONE    the program

The cluster has the bucket "cos". The key is in AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
"""

import hashlib
import io
import os
import pathlib
import random
import subprocess
import tempfile
import time
import unittest
import urllib.request
from collections.abc import Callable
from typing import Any

import boto3
import botocore.config
import botocore.exceptions
import duckdb
import duckdb_extension_httpfs
import pyarrow as pa
import pyarrow.fs
import pyarrow.parquet as pq

PROXY, OTHER_PROXY = os.environ["TEST_PROXIES"].split(",")
MOUNT = pathlib.Path(os.environ["TEST_MOUNT"])
KEY, SECRET, REGION = (os.environ[name] for name in ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_REGION"))
BUCKETS = ("folder", "cos")
MIB = 1 << 20


def connect(endpoint: str) -> Any:
    config = botocore.config.Config(signature_version="s3v4", retries={"total_max_attempts": 1})
    return boto3.client("s3", endpoint_url=f"http://{endpoint}", region_name=REGION, aws_access_key_id=KEY, aws_secret_access_key=SECRET, config=config)


S3 = connect(PROXY)
ARROW = pyarrow.fs.S3FileSystem(endpoint_override=f"http://{OTHER_PROXY}", region=REGION, access_key=KEY, secret_key=SECRET)


def duck() -> duckdb.DuckDBPyConnection:
    db = duckdb.connect(config={"autoinstall_known_extensions": False})
    (extension,) = pathlib.Path(duckdb_extension_httpfs.__path__[0]).rglob("httpfs.duckdb_extension")
    db.load_extension(str(extension))
    db.execute(f"CREATE SECRET (TYPE s3, KEY_ID '{KEY}', SECRET '{SECRET}', REGION '{REGION}', ENDPOINT '{PROXY}', URL_STYLE 'path', USE_SSL false)")
    return db


def rclone(*args: str, stdin: bytes = b"") -> bytes:
    remote = {"TYPE": "s3", "PROVIDER": "Other", "ENDPOINT": f"http://{PROXY}/api/v1/s3", "REGION": REGION, "ACCESS_KEY_ID": KEY, "SECRET_ACCESS_KEY": SECRET}
    env = os.environ | {f"RCLONE_CONFIG_S3_{name}": value for name, value in remote.items()}
    command = [os.environ["TEST_RCLONE"], "--config=", "--quiet", "--retries=1", "--low-level-retries=1", *args]
    return subprocess.run(command, env=env, input=stdin, stdout=subprocess.PIPE, check=True).stdout


def parquet(table: pa.Table) -> bytes:
    out = io.BytesIO()
    pq.write_table(table, out)
    return out.getvalue()


def through_mount(path: str) -> pathlib.Path:
    """Waits for a name: a mount hears of the changes of others a moment later."""
    end = time.monotonic() + 30
    while not (MOUNT / path).exists() and time.monotonic() < end:
        time.sleep(0.01)
    return MOUNT / path


def write_mount(path: str, table: pa.Table) -> None:
    (MOUNT / path).parent.mkdir(parents=True, exist_ok=True)
    with open(MOUNT / path, "wb") as out:
        out.write(parquet(table))
        out.flush()
        os.fsync(out.fileno())


def read_boto3(path: str) -> pa.Table:
    out = io.BytesIO()
    S3.download_fileobj(*path.split("/", 1), out)
    return pq.read_table(out)


WRITERS: dict[str, Callable[[str, pa.Table], object]] = {
    "boto3": lambda path, table: S3.upload_fileobj(io.BytesIO(parquet(table)), *path.split("/", 1)),
    "pyarrow": lambda path, table: pq.write_table(table, path, filesystem=ARROW),
    "duckdb": lambda path, table: duck().from_arrow(table).write_parquet(f"s3://{path}"),
    "rclone": lambda path, table: rclone("rcat", f"s3:{path}", stdin=parquet(table)),
    "mount": write_mount,
}
READERS: dict[str, Callable[[str], pa.Table]] = {
    "boto3": read_boto3,
    "pyarrow": lambda path: pq.read_table(path, filesystem=ARROW),
    "duckdb": lambda path: duck().read_parquet(f"s3://{path}").to_arrow_table(),
    "rclone": lambda path: pq.read_table(io.BytesIO(rclone("cat", f"s3:{path}"))),
    "mount": lambda path: pq.read_table(through_mount(path)),
}


def table_of(size: int) -> pa.Table:
    """Has so many bytes, which do not compress."""
    return pa.table({"n": pa.Array.from_buffers(pa.int64(), size // 8, [None, pa.py_buffer(random.randbytes(size))])})


def setUpModule() -> None:
    S3.create_bucket(Bucket="folder")


class Clients(unittest.TestCase):
    def test_each_reads_what_each_writes(self) -> None:
        for bucket, size in zip(BUCKETS * 2, (800, 12 * MIB, 12 * MIB, 800)):  # the large ones go in parts
            folder = f"{bucket}/table-{size}"
            tables = {writer: table_of(size) for writer in WRITERS}
            for writer, write in WRITERS.items():
                path = f"{folder}/by {writer} ü.parquet"
                write(path, tables[writer])
                for reader, read in READERS.items():
                    with self.subTest(path=path, reader=reader):
                        self.assertTrue(read(path)["n"].equals(tables[writer]["n"]))
            S3.put_object(Bucket=bucket, Key=f"table-{size}/_SUCCESS")
            rows = len(WRITERS) * size // 8
            self.assertEqual(pq.read_table(folder, filesystem=ARROW).num_rows, rows)
            self.assertEqual(duck().sql(f"SELECT count(*) FROM 's3://{folder}/*.parquet'").fetchall(), [(rows,)])

    def test_rclone_syncs_a_tree(self) -> None:
        for bucket in BUCKETS:
            with tempfile.TemporaryDirectory() as top:
                names = [pathlib.Path(top, name) for name in ("a", "a.b/c", "a b/+&%=?", "d/e/f", "d-/g", "empty")]
                for name in names:
                    name.parent.mkdir(parents=True, exist_ok=True)
                    name.write_bytes(b"" if name.name == "empty" else random.randbytes(1000))
                rclone("sync", top, f"s3:{bucket}/tree")
                names[0].write_bytes(b"changed")
                names[3].unlink()
                rclone("sync", top, f"s3:{bucket}/tree")
                rclone("move", f"s3:{bucket}/tree", f"s3:{bucket}/moved")
                rclone("check", "--s3-list-chunk=2", top, f"s3:{bucket}/moved")  # by MD5
            self.assertEqual(rclone("lsf", f"s3:{bucket}/moved"), b"a\na b/\na.b/\nd-/\nempty\n")
            self.assertNotIn(b"tree/", rclone("lsf", f"s3:{bucket}"))

    def test_pyarrow_has_directories(self) -> None:
        ARROW.create_dir("cos/made/below")
        self.assertTrue(through_mount("cos/made/below").is_dir())
        pq.write_to_dataset(pa.table({"year": [1, 2], "n": [3, 4]}), "cos/made/set", partition_cols=["year"], filesystem=ARROW)
        self.assertEqual(duck().sql("SELECT year, n FROM 's3://cos/made/set/*/*.parquet' ORDER BY n").fetchall(), [(1, 3), (2, 4)])
        ARROW.delete_dir("cos/made")
        self.assertEqual(ARROW.get_file_info("cos/made").type, pyarrow.fs.FileType.NotFound)

    def test_parts_go_to_any_proxy(self) -> None:
        at = {"Bucket": "cos", "Key": "parts"}
        upload = {**at, "UploadId": S3.create_multipart_upload(**at, ContentType="a/b", Metadata={"c": "d"})["UploadId"]}
        bodies = [random.randbytes(5 * MIB + 1), b"end"]
        parts = [
            {"PartNumber": n, "ETag": s3.upload_part(**upload, PartNumber=n, Body=body)["ETag"]}
            for n, s3, body in zip((1, 7), (S3, connect(OTHER_PROXY)), bodies)
        ]
        S3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})
        got = S3.get_object(**at)
        etag = hashlib.md5(b"".join(hashlib.md5(body).digest() for body in bodies)).hexdigest()
        self.assertEqual((got["ETag"], got["ContentType"], got["Metadata"]), (f'"{etag}-2"', "a/b", {"c": "d"}))
        self.assertTrue(got["Body"].read() == b"".join(bodies))

    def test_conditions_hold_across_proxies(self) -> None:
        at, other = {"Bucket": "folder", "Key": "lock"}, connect(OTHER_PROXY)
        first = S3.put_object(**at, Body=b"1", IfNoneMatch="*")["ETag"]
        other.put_object(**at, Body=b"2", IfMatch=first)
        for condition in ({"IfNoneMatch": "*"}, {"IfMatch": first}):
            with self.assertRaisesRegex(botocore.exceptions.ClientError, "PreconditionFailed"):
                S3.put_object(**at, Body=b"3", **condition)
        with urllib.request.urlopen(S3.generate_presigned_url("get_object", at)) as answer:
            self.assertEqual(answer.read(), b"2")
