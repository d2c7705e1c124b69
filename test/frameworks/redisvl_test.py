"""Every method of RedisVL that uses the server, and the redis-py below it.

RedisVL can read the replies of searches only in RESP2, also from Redis. So that the same tests check the replies in RESP3, the class
RESP3 converts these for it. RESP2.test_raw_resp3 does without that.
"""
import asyncio
import datetime
import inspect
import logging
import os
import pathlib
import re
import subprocess
import sys
import tempfile
import time
import unittest
import warnings
from unittest import mock

import redis
import redisvl.query
from redis.commands.search import reducers
from redis.commands.search.aggregation import AggregateRequest
from redis.commands.search.commands import SearchCommands
from redis.commands.search.query import Query
from redisvl.extensions.cache.embeddings import EmbeddingsCache
from redisvl.extensions.cache.llm import SemanticCache
from redisvl.extensions.message_history import MessageHistory, SemanticMessageHistory
from redisvl.extensions.router import Route, RoutingConfig, SemanticRouter
from redisvl.index import AsyncSearchIndex, SearchIndex
from redisvl.query import (AggregateHybridQuery, CountQuery, FilterQuery, HybridQuery, MultiVectorQuery, RangeQuery, TextQuery, Vector,
                           VectorQuery, VectorRangeQuery)
from redisvl.query.filter import Geo, GeoRadius, Num, Tag, Text, Timestamp
from redisvl.redis.connection import RedisConnectionFactory
from redisvl.redis.utils import array_to_buffer
from redisvl.schema import IndexSchema
from redisvl.utils.vectorize import CustomVectorizer

URL = os.environ["REDIS_URL"]
TEXTS = ["a cat sleeps", "a dog barks loudly", "the cat eats fish"]
DAY = 86400

# The methods and query classes that no test has used yet. SQLQuery needs the package sql-redis, and the others are base classes.
uncalled = set(redisvl.query.__all__) - {"SQLQuery", "BaseQuery", "BaseVectorQuery", "AggregationQuery", "Vector"}


def record(cls, name, label):
    method = getattr(cls, name)
    is_class_method = inspect.ismethod(method)

    def wrapper(first, *args, **kwargs):
        uncalled.discard(label)
        return (method.__func__ if is_class_method else method)(first, *args, **kwargs)

    setattr(cls, name, classmethod(wrapper) if is_class_method else wrapper)


def setUpModule():
    logging.disable(logging.CRITICAL)
    for name in list(uncalled):
        record(getattr(redisvl.query, name), "__init__", name)
    for cls in SearchIndex, AsyncSearchIndex, SemanticCache, EmbeddingsCache, MessageHistory, SemanticMessageHistory, SemanticRouter:
        for name, method in inspect.getmembers(cls, inspect.isroutine):
            if not name.startswith("_") and method.__module__.startswith("redisvl"):
                uncalled.add(f"{cls.__name__}.{name}")
                record(cls, name, f"{cls.__name__}.{name}")


def tearDownModule():
    assert not uncalled, f"methods without a test: {sorted(uncalled)}"


def example(page, prefix):
    """Returns the block of a page that begins with the prefix."""
    text = (pathlib.Path(__file__).resolve().parents[2] / "docs" / page).read_text()
    return re.search(f"^({re.escape(prefix)}.*?)^```", text, re.M | re.S)[1]


def embed(text, **_):
    """Counts three words."""
    return [text.count(word) + 0.01 for word in ("cat", "dog", "fish")]


async def aembed(text, **_):
    return embed(text)


class Blocking:
    """Makes the asynchronous methods of an object look like the synchronous ones, whose names lack a prefix."""

    def __init__(self, run, target, prefix=""):
        self.run, self.target, self.prefix = run, target, prefix

    def __getattr__(self, name):
        member = getattr(self.target, self.prefix + name, None) or getattr(self.target, name)
        return (lambda *args, **kwargs: self.run(self.finish(member(*args, **kwargs)))) if callable(member) else member

    @staticmethod
    async def finish(result):
        if inspect.isasyncgen(result):
            return [item async for item in result]
        return await result if inspect.isawaitable(result) else result


class Test(unittest.TestCase):
    url = URL

    def setUp(self):
        warnings.simplefilter("ignore")  # some methods are deprecated
        self.client = self.enterContext(redis.Redis.from_url(self.url))
        self.client.flushall()
        self.wait = self.enterContext(asyncio.Runner()).run
        self.folder = self.enterContext(tempfile.TemporaryDirectory())
        self.vectorizer = CustomVectorizer(embed, aembed=aembed)
        self.options = {"redis_url": self.url, "vectorizer": self.vectorizer}

    @staticmethod
    def schema(storage, **vector):
        vector = {"dims": 3, "algorithm": "hnsw", "distance_metric": "cosine", "datatype": "float32", **vector}
        return {"index": {"name": "pets", "prefix": "pet", "storage_type": storage}, "fields": [
            {"name": "text", "type": "text", "attrs": {"weight": 2, "index_empty": True}},
            {"name": "kind", "type": "tag", "attrs": {"index_missing": True, "case_sensitive": True}},
            {"name": "age", "type": "numeric", "attrs": {"sortable": True}}, {"name": "born", "type": "numeric"},
            {"name": "at", "type": "geo"}, {"name": "v", "type": "vector", "attrs": vector}]}

    @staticmethod
    def fill(index, encode=lambda text: array_to_buffer(embed(text), "float32")):
        index.create(overwrite=True, drop=True)
        encode = embed if index.storage_type.value == "json" else encode
        return index.load([{"n": str(i), "text": text, "age": i, "born": (10 + i) * DAY, "at": f"{i},50", "v": encode(text),
                            **({"kind": "pet-cat"} if i != 1 else {})} for i, text in enumerate(TEXTS)], id_field="n", ttl=1000)

    def test_index(self):
        path = self.folder + "/schema.yaml"
        for storage in "hash", "json":
            IndexSchema.from_dict(self.schema(storage)).to_yaml(path)
            for cls in SearchIndex, AsyncSearchIndex:
                with self.subTest(storage=storage, cls=cls):
                    index = Blocking(self.wait, cls.from_yaml(path, redis_url=self.url, validate_on_load=True))
                    self.assertEqual(self.fill(index), ["pet:0", "pet:1", "pet:2"])
                    self.check_filters(index)
                    self.check_queries(index)
                    self.check_management(index, cls)

    def finds(self, index, query, want):
        self.assertEqual([TEXTS.index(r["text"]) for r in index.query(query)], want, str(query))

    def check_filters(self, index):
        age, born, day = Num("age"), Timestamp("born"), datetime.datetime.fromtimestamp(11 * DAY, datetime.UTC)
        for condition, want in [
                (Tag("kind") == ["pet-cat", "bird"], [0, 2]), (Tag("kind") != "pet-cat", [1]), (Tag("kind") % "pet*", [0, 2]),
                (Tag("kind").is_missing(), [1]), (Tag("kind") == "Pet-cat", []),
                (age == 1, [1]), (age != 1, [0, 2]), (age < 1, [0]), (age <= 1, [0, 1]), (age > 1, [2]), (age >= 1, [1, 2]),
                (age.between(0, 2, "neither"), [1]), (age.between(0, 2, "left"), [0, 1]),
                (born == day, [1]), (born == day.date(), [1]), (born != day, [0, 2]), (born > day, [2]), (born <= day, [0, 1]),
                (born.between(day, day), [1]),
                ((age > 0) & (Text("text") % "cat*"), [2]), ((age == 0) | (Text("text") % "%%berk%%"), [0, 1]),
                (Text("text") == "eats fish", [2]), (Text("text") != "eats fish", [0, 1]), (Text("text") % "dog|fish", [1, 2]),
                (Geo("at") == GeoRadius(1, 50, 10, "km"), [1]), (Geo("at") != GeoRadius(1, 50, 10, "mi"), [0, 2])]:
            self.finds(index, FilterQuery(condition, sort_by="age", return_fields=["text"]), want)

    def check_queries(self, index):
        text, cat = {"return_fields": ["text"]}, embed("cat")
        for query, want in [
                (FilterQuery(sort_by=("age", "DESC"), num_results=2, in_order=True), [2, 1]),
                (VectorQuery(cat, "v", num_results=2, ef_runtime=20, epsilon=0.1, normalize_vector_distance=True, **text), [0, 2]),
                (VectorQuery(cat, "v", filter_expression=Num("age") >= 1, hybrid_policy="BATCHES", batch_size=2, **text), [2, 1]),
                (VectorQuery(cat, "v", search_window_size=9, use_search_history="ON", search_buffer_capacity=9, sort_by="age", **text), [0, 1, 2]),
                (VectorRangeQuery(cat, "v", distance_threshold=0.4, epsilon=0.1, **text), [0, 2]),
                (RangeQuery(cat, "v", distance_threshold=0.4, filter_expression=Num("age") > 0, hybrid_policy="ADHOC_BF", **text), [2]),
                (TextQuery("barking cats eat", "text", stopwords=None, **text), [2, 1, 0]),
                (TextQuery("cat dog", {"text": 3.0}, text_weights={"cat": 9}, filter_expression=Num("age") < 2, stopwords=None, **text), [0, 1]),
                *((TextQuery("cat fish", "text", scorer, text_weights={"fish": 2}, stopwords=None, **text), [2, 0])
                  for scorer in ("TFIDF", "TFIDF.DOCNORM", "BM25", "DISMAX")),
                (TextQuery("cat fish", "text", "DOCSCORE", stopwords=None, **text), [0, 2]),
                (AggregateHybridQuery("fish", "text", cat, "v", alpha=0.5, stopwords=None, **text), [2, 0, 1]),
                (AggregateHybridQuery("dog", "text", cat, "v", "TFIDF", Num("age") > 0, alpha=0.1, stopwords=None, **text), [1, 2]),
                (MultiVectorQuery([Vector(vector=embed("dog"), field_name="v"), Vector(vector=cat, field_name="v", weight=0.1)],
                                  filter_expression=Num("age") < 2, **text), [1, 0])]:
            self.finds(index, query, want)
        self.check_hybrid(index)
        self.assertEqual(index.query(CountQuery(Tag("kind") == "pet-cat")), 2)
        self.assertEqual([len(page) for page in index.paginate(FilterQuery(**text), page_size=2)], [2, 1])
        self.assertEqual([len(r) for r in index.batch_query([FilterQuery(**text), VectorQuery(cat, "v", num_results=1)])], [3, 1])
        self.assertEqual([r.total for r in index.batch_search(["cat", "dog"])], [2, 1])
        found = index.search(Query("bark").return_field("text").highlight().summarize(context_len=2))
        self.assertEqual(found.docs[0].text, "<b>barks</b> loudly... ")
        self.assertEqual(index.aggregate(AggregateRequest("*").group_by([], reducers.sum("@age").alias("n"))).rows, [[b"n", b"3"]])
        first = index.aggregate(AggregateRequest("*").load("@age").cursor(count=2))
        last = index.aggregate(first.cursor)
        self.assertEqual(([r[1] for r in first.rows], last.rows, last.cursor.cid), ([b"0", b"1"], [[b"age", b"2"]], 0))

    def check_hybrid(self, index):
        text, cat = {"return_fields": ["text"], "stopwords": None}, embed("cat")
        for options, want in [
                ({}, [0, 2, 1]), ({"num_results": 1, "vector_search_method": "KNN"}, [0]),
                ({"combination_method": "LINEAR", "linear_alpha": 0.9, "text_scorer": "DISMAX"}, [2, 0, 1]),
                ({"combination_method": "RRF", "rrf_window": 1, "vector_search_method": "RANGE", "range_radius": 0.1}, [0, 2]),
                ({"filter_expression": Num("age") > 0, "text_weights": {"fish": 2}}, [2, 1])]:
            self.finds(index, HybridQuery("fish", "text", cat, "v", **options, **text), want)
        best = index.query(HybridQuery("sleeps", "text", cat, "v", text_scorer="DISMAX", combination_method="LINEAR", linear_alpha=0.5,
                                       yield_text_score_as="t", yield_vsim_score_as="s", yield_combined_score_as="c", stopwords=None))[0]
        self.assertEqual((best["__key"], [round(float(best[name]), 4) for name in "tsc"]), ("pet:0", [2, 1, 1.5]))

    def check_management(self, index, cls):
        self.assertEqual((index.exists(), index.listall(), index.info()["num_docs"]), (True, ["pets"], 3))
        self.assertEqual((index.fetch("1")["text"], bool(index.fetch("none"))), (TEXTS[1], False))
        rebuilt = Blocking(self.wait, Blocking(self.wait, cls).from_existing("pets", redis_url=self.url))
        self.assertEqual(rebuilt.schema.to_dict(), index.schema.to_dict())
        other = Blocking(self.wait, cls.from_dict(index.schema.to_dict()))
        other.connect(self.url)
        self.assertTrue(other.exists())
        other.set_client(rebuilt.client)
        other.expire_keys([index.key("0")], 100)
        self.assertTrue(50 < self.client.ttl("pet:0") <= 100 < self.client.ttl("pet:1"))
        self.assertEqual((index.drop_keys("pet:0"), index.drop_documents(["1"]), index.clear()), (1, 1, 1))
        index.delete(drop=False)
        self.assertFalse(other.exists())
        other.disconnect()
        index.disconnect()
        if cls is AsyncSearchIndex:
            index.target.disconnect_sync()

    def test_vector_fields(self):
        self.addCleanup(self.client.config_set, "announce-redis-version", self.client.info("server")["redis_version"])
        self.client.config_set("announce-redis-version", "8.2.0")  # RedisVL asks for that before it uses SVS-VAMANA
        for vector in [
                *({"datatype": t, "algorithm": "flat", "distance_metric": m} for t in ("float16", "bfloat16", "float64", "int8", "uint8")
                  for m in ("cosine", "l2", "ip")),
                {"datatype": "float32", "algorithm": "svs-vamana", "compression": "LeanVec4x8", "reduce": 2}]:
            with self.subTest(**vector), SearchIndex.from_dict(self.schema("hash", **vector), redis_url=self.url) as index:
                dtype = vector["datatype"]
                self.fill(index, lambda text: array_to_buffer([round(x) for x in embed(text)], dtype))
                self.finds(index, VectorQuery([2, 0, 1], "v", dtype=dtype, return_fields=["text"]), [2, 0, 1])
                self.assertEqual(SearchIndex.from_existing("pets", self.client).schema.to_dict(), index.schema.to_dict())

    def test_semantic_cache(self):
        options = {"distance_threshold": 0.1, "filterable_fields": [{"name": "user", "type": "tag"}], **self.options}
        for prefix in "", "a":
            SemanticCache("answers", **options).disconnect()
            cache = Blocking(self.wait, SemanticCache("answers", **options), prefix)  # compares the schema with FT.INFO
            cache.set_ttl(1000)
            key = cache.store("what is a cat?", "a pet", metadata={"model": "m"}, filters={"user": "ann"}, ttl=100)
            self.assertEqual([(hit["response"], hit["metadata"]) for hit in cache.check("describe a cat")], [("a pet", {"model": "m"})])
            self.assertGreater(self.client.ttl(key), 100)
            self.assertEqual(cache.check("describe a dog") + cache.check("a cat", filter_expression=Tag("user") == "bob"), [])
            cache.set_threshold(1.5)
            cache.update(key, response="an animal")
            self.assertEqual(cache.check(vector=embed("dog"))[0]["response"], "an animal")
            cache.expire(key, 50)
            self.assertLessEqual(self.client.ttl(key), 50)
            cache.drop(keys=[key])
            self.assertEqual(cache.check("cat"), [])
            cache.store("dog", "a friend")
            cache.clear()
            self.assertEqual(cache.check("dog"), [])
            cache.delete()
            self.assertEqual(list(self.client.execute_command("FT._LIST")), [])
            cache.disconnect()

    def test_embeddings_cache(self):
        for prefix in "", "a":
            cache = Blocking(self.wait, EmbeddingsCache("embeddings", redis_url=self.url), prefix)
            cache.set_ttl(1000)
            key = cache.set("cat", "m", [1.0, 2.0], {"a": 1})
            keys = cache.mset([{"content": word, "model_name": "m", "embedding": [float(i)]} for i, word in enumerate("abcde")])
            self.assertEqual((cache.get("cat", "m")["embedding"], cache.get_by_key(key)["metadata"]), ([1.0, 2.0], {"a": 1}))
            self.assertEqual([e and e["embedding"] for e in cache.mget(["b", "dog"], "m") + cache.mget_by_keys(keys[2:3])], [[1.0], None, [2.0]])
            cache.expire(key, 50)
            self.assertTrue(self.client.ttl(key) <= 50 < self.client.ttl(keys[0]))
            cache.drop("a", "m")
            cache.drop_by_key(keys[1])
            cache.mdrop(["c"], "m")
            cache.mdrop_by_keys(keys[3:4])
            self.assertEqual(cache.mexists(list("abcde"), "m") + cache.mexists_by_keys([key]), [False] * 4 + [True] * 2)
            self.assertEqual((cache.exists("cat", "m"), cache.exists_by_key(keys[0])), (True, False))
            vectorizer = Blocking(self.wait, CustomVectorizer(embed, aembed=aembed, cache=cache.target), prefix)
            self.assertEqual(vectorizer.embed("dog"), cache.get("dog", vectorizer.model)["embedding"])
            cache.clear()
            self.assertEqual(self.client.dbsize(), 0)
            cache.disconnect()

    def test_histories(self):
        semantic = SemanticMessageHistory("semantic", **self.options)
        for history in semantic, MessageHistory("plain", redis_url=self.url):
            history.store("about a cat", "about a dog")
            history.add_message({"role": "tool", "content": "about a fish", "tool_call_id": "t", "metadata": {"a": 1}})
            history.add_messages([{"role": "user", "content": "a dog too"}], session_tag="other-one")
            self.assertEqual((history.count(), history.get_recent(top_k=1, as_text=True)), (3, ["about a fish"]))
            self.assertEqual(history.get_recent(as_text=True, role=["user", "system"]), ["about a cat"])
            history.drop()
            self.assertEqual([m["content"] for m in history.messages], ["about a cat", "about a dog"])
            if history is semantic:
                history.set_distance_threshold(0.1)
                self.assertEqual(history.get_relevant("dog", as_text=True), ["about a dog"])
                self.assertEqual(history.get_relevant("dog", as_text=True, session_tag="other-one", role="user"), ["a dog too"])
                self.assertEqual((history.get_relevant("fish"), len(history.get_relevant("fish", fall_back=True))), ([], 2))
            history.clear()
            self.assertEqual(history.count("other-one"), 0)
            history.delete()
        self.assertEqual(list(self.client.execute_command("FT._LIST")), [])

    def test_router(self):
        routes = [Route(name=word, references=[word, f"a {word}"], distance_threshold=0.4) for word in ("cat", "dog")]
        router = SemanticRouter("router", routes, **self.options)
        self.assertEqual((router("my dog").name, router("fish").name), ("dog", None))
        for method, want in ("avg", ["dog", "cat"]), ("min", ["dog", "cat"]), ("sum", ["dog"]):
            router.update_routing_config(RoutingConfig(max_k=2, aggregation_method=method))
            self.assertEqual([m.name for m in router.route_many("cat cat cat dog dog dog dog")], want)
        router.update_routing_config(RoutingConfig())
        router.update_route_thresholds({"cat": 0.01})
        self.assertIsNone(router("cat cat fish").name)
        keys = router.add_route_references("cat", "fish")
        self.assertEqual((router("fish").name, len(router.get_route_references(route_name="cat"))), ("cat", 3))

        router.to_yaml(self.folder + "/router.yaml")
        with mock.patch("redisvl.utils.vectorize.vectorizer_from_dict", lambda _: self.vectorizer):  # it knows only real models
            for copy in (SemanticRouter.from_existing("router", redis_url=self.url),
                         SemanticRouter.from_yaml(self.folder + "/router.yaml", redis_url=self.url)):
                self.assertEqual((copy.to_dict(), copy("fish").name), (router.to_dict(), "cat"))

        self.assertEqual((router.delete_route_references(reference_ids=[keys[0].split(":")[-1]]), router("fish").name), (1, None))
        router.remove_route("dog")
        self.assertIsNone(router("my dog").name)
        router.clear()
        self.assertEqual(self.client.keys(), [b"router:route_config"])
        router.delete()
        self.assertEqual(list(self.client.execute_command("FT._LIST")), [])


class RESP2(Test):
    def test_modules(self):
        self.assertLessEqual({"search", "ReJSON", "bf"}, set(RedisConnectionFactory.get_modules(self.client)))

    def test_manual(self):
        before, after = example("search.md", "from redisvl").split("redis://localhost:6379")
        *statements, last = (before + URL + after).splitlines()
        names = {"vectorizer": CustomVectorizer(lambda text, **_: [float("Raft" in text), 0.01])}
        exec("\n".join(statements), names)
        self.assertEqual([hit["response"] for hit in eval(last, names)], ["A consensus algorithm."])

    def test_command_line(self):
        def rvl(*args):
            main = "from redisvl.cli.runner import main; main()"
            return subprocess.run([sys.executable, "-B", "-c", main, *args, "--url", URL], check=True, text=True, capture_output=True).stdout

        self.fill(SearchIndex.from_dict(self.schema("hash"), redis_client=self.client))
        self.assertRegex(rvl("index", "info", "-i", "pets"), r"(?s)pets .*HASH .* v .*VECTOR")
        self.assertRegex(rvl("stats", "-i", "pets"), r"num_docs\W+3")

    def test_hybrid_in_shards(self):
        first, second = os.environ["SHARD_ADDRESSES"].split()
        client, other = (self.enterContext(redis.Redis.from_url("redis://" + address)) for address in (first, second))
        client.execute_command("RAFT", "SHARD", "ADD", second)
        client.execute_command("RAFT", "SHARD", "MOVE", "0-8191", second)
        for storage in "hash", "json":
            index = SearchIndex.from_dict(self.schema(storage), redis_client=client)
            self.fill(index)
            deadline = time.monotonic() + 30
            while not all(node.info("keyspace") for node in (client, other)):  # until both shards have documents
                self.assertLess(time.monotonic(), deadline)
                self.check_hybrid(index)
            self.check_hybrid(index)

    def test_raw_resp3(self):
        with redis.Redis.from_url(URL, protocol=3) as client:
            index = SearchIndex.from_dict(self.schema("hash"), redis_client=client)
            self.fill(index)
            found = index.search("dog")
            self.assertEqual((found[b"total_results"], found[b"results"][0][b"extra_attributes"][b"age"]), (1, b"1"))
            self.assertEqual(index.info()["num_docs"], 3)


def flatten(value):
    """Converts the maps in a reply to the lists of RESP2."""
    if isinstance(value, dict):
        flags = value.pop(b"flags", [])
        return [flatten(item) for pair in value.items() for item in pair] + flags
    return [flatten(item) for item in value] if isinstance(value, list) else value


def flatten_results(reply):
    parts = b"id", b"score", b"extra_attributes"
    return [reply[b"total_results"]] + [flatten(result[part]) for result in reply[b"results"] for part in parts if part in result]


class RESP3(Test):
    url = URL + "?protocol=3"

    def setUp(self):
        super().setUp()
        parse_search = SearchCommands._parse_search

        def parse(commands, name, reply, **options):
            if name in ("FT.INFO", "FT.HYBRID"):
                reply = flatten(reply)
            elif name in ("FT.AGGREGATE", "FT.CURSOR"):
                reply = [flatten_results(reply[0]), reply[1]] if options["has_cursor"] else flatten_results(reply)
            return commands._RESP2_MODULE_CALLBACKS[name](reply, **options)

        self.enterContext(mock.patch.object(SearchCommands, "_parse_results", parse))
        self.enterContext(mock.patch.object(SearchCommands, "_parse_search", lambda c, reply, **o: parse_search(c, flatten_results(reply), **o)))


del Test
unittest.main()
