"""RedisVL, and the redis-py below it."""
import os
import unittest

import numpy
import redis
from redis.commands.search import reducers
from redis.commands.search.aggregation import AggregateRequest
from redisvl.extensions.cache.embeddings import EmbeddingsCache
from redisvl.extensions.cache.llm import SemanticCache
from redisvl.extensions.message_history import MessageHistory, SemanticMessageHistory
from redisvl.extensions.router import Route, SemanticRouter
from redisvl.index import SearchIndex
from redisvl.query import AggregateHybridQuery, CountQuery, FilterQuery, MultiVectorQuery, TextQuery, Vector, VectorQuery, VectorRangeQuery
from redisvl.query.filter import Geo, GeoRadius, Num, Tag, Text
from redisvl.utils.vectorize import CustomVectorizer

URL = os.environ["REDIS_URL"]
TEXTS = ["a cat sleeps", "a dog barks loudly", "the cat eats fish"]


def embed(text, **_):
    """Counts three words."""
    return [text.count(word) + 0.01 for word in ("cat", "dog", "fish")]


class Test(unittest.TestCase):
    def setUp(self):
        self.client = redis.Redis.from_url(URL)
        self.addCleanup(self.client.close)
        self.client.flushall()
        self.options = {"redis_client": self.client, "vectorizer": CustomVectorizer(embed)}

    def index(self, storage):
        vector = {"dims": 3, "algorithm": "hnsw", "distance_metric": "cosine", "datatype": "float32"}
        index = SearchIndex.from_dict({"index": {"name": "pets", "prefix": "pet", "storage_type": storage}, "fields": [
            {"name": "text", "type": "text"}, {"name": "kind", "type": "tag", "attrs": {"index_missing": True}},
            {"name": "age", "type": "numeric", "attrs": {"sortable": True}}, {"name": "at", "type": "geo"},
            {"name": "v", "type": "vector", "attrs": vector}]}, redis_client=self.client)
        index.create(overwrite=True, drop=True)
        encode = embed if storage == "json" else lambda text: numpy.array(embed(text), dtype="float32").tobytes()
        index.load([{"n": str(i), "text": text, "age": i, "at": f"{i},50", "v": encode(text), **({"kind": "pet-cat"} if i != 1 else {})}
                    for i, text in enumerate(TEXTS)], id_field="n")
        return index

    def test_index(self):
        for storage in "hash", "json":
            with self.subTest(storage):
                index = self.index(storage)
                self.check_queries(index)
                self.check_management(index)

    def check_queries(self, index):
        def finds(query, want):
            self.assertEqual([TEXTS.index(r["text"]) for r in index.query(query)], want, str(query))

        text, cat = {"return_fields": ["text"]}, embed("cat")
        for condition, want in [
                (Tag("kind") == "pet-cat", [0, 2]), (Tag("kind") != "pet-cat", [1]), (Tag("kind").is_missing(), [1]),
                ((Num("age") > 0) & (Text("text") % "cat*"), [2]), ((Num("age") == 0) | (Text("text") % "%%berk%%"), [0, 1]),
                (Text("text") == "eats fish", [2]), (Geo("at") == GeoRadius(1, 50, 10, "km"), [1])]:
            finds(FilterQuery(condition, sort_by="age", **text), want)
        finds(VectorQuery(cat, "v", num_results=2, ef_runtime=20, **text), [0, 2])
        finds(VectorQuery(cat, "v", filter_expression=Num("age") >= 1, hybrid_policy="BATCHES", batch_size=2, **text), [2, 1])
        finds(VectorRangeQuery(cat, "v", distance_threshold=0.4, epsilon=0.1, **text), [0, 2])
        finds(VectorRangeQuery(cat, "v", distance_threshold=0.4, filter_expression=Num("age") > 0, **text), [2])
        finds(TextQuery("barking cats eat", "text", stopwords=None, **text), [2, 1, 0])
        finds(AggregateHybridQuery("fish", "text", cat, "v", alpha=0.5, stopwords=None, **text), [2, 0, 1])
        finds(MultiVectorQuery([Vector(vector=embed("dog"), field_name="v")], num_results=1, **text), [1])
        self.assertEqual(index.query(CountQuery(Tag("kind") == "pet-cat")), 2)
        self.assertEqual([len(page) for page in index.paginate(FilterQuery(**text), page_size=2)], [2, 1])
        self.assertEqual([len(r) for r in index.batch_query([FilterQuery(**text), VectorQuery(cat, "v", num_results=1)])], [3, 1])
        self.assertEqual([r.total for r in index.batch_search(["cat", "dog"])], [2, 1])
        self.assertEqual(index.aggregate(AggregateRequest("*").group_by([], reducers.sum("@age").alias("n"))).rows, [[b"n", b"3"]])

    def check_management(self, index):
        self.assertEqual((index.exists(), index.listall(), index.info()["num_docs"]), (True, ["pets"], 3))
        rebuilt = SearchIndex.from_existing("pets", redis_client=self.client)
        self.assertEqual(rebuilt.schema.to_dict(), index.schema.to_dict())
        index.expire_keys("pet:0", 100)
        self.assertEqual((index.drop_keys("pet:0"), index.drop_documents("1"), index.clear()), (1, 1, 1))
        index.delete(drop=False)
        self.assertFalse(index.exists())

    def test_semantic_cache(self):
        options = {"distance_threshold": 0.1, "ttl": 100, "filterable_fields": [{"name": "user", "type": "tag"}], **self.options}
        cache = SemanticCache("answers", **options)
        key = cache.store("what is a cat?", "a pet", metadata={"model": "m"}, filters={"user": "ann"})
        cache = SemanticCache("answers", **options)  # compares the schema with FT.INFO
        self.assertEqual([hit["response"] for hit in cache.check("describe a cat")], ["a pet"])
        self.assertEqual(cache.check("describe a dog") + cache.check("a cat", filter_expression=Tag("user") == "bob"), [])
        cache.update(key, response="an animal")
        self.assertEqual(cache.check("cat")[0]["response"], "an animal")
        cache.drop(keys=[key])
        self.assertEqual(cache.check("cat"), [])
        cache.clear()
        cache.delete()

    def test_histories(self):
        semantic = SemanticMessageHistory("semantic", distance_threshold=0.1, **self.options)
        for history in semantic, MessageHistory("plain", redis_client=self.client):
            history.store("about a cat", "about a dog")
            history.add_message({"role": "user", "content": "about a fish"})
            self.assertEqual((history.count(), history.get_recent(top_k=1, as_text=True)), (3, ["about a fish"]))
            history.drop()
            self.assertEqual(len(history.messages), 2)
        self.assertEqual(semantic.get_relevant("dog", as_text=True), ["about a dog"])
        semantic.clear()
        semantic.delete()

    def test_router(self):
        routes = [Route(name=word, references=[word, f"a {word}"], distance_threshold=0.4) for word in ("cat", "dog")]
        router = SemanticRouter("router", routes, **self.options)
        self.assertEqual((router("my dog").name, router("fish").name), ("dog", None))
        self.assertEqual([m.name for m in router.route_many("cat cat cat dog dog dog dog", max_k=2)], ["dog", "cat"])
        router.add_route_references("cat", "fish")
        self.assertEqual((router("fish").name, len(router.get_route_references(route_name="cat"))), ("cat", 3))
        router.remove_route("dog")
        self.assertIsNone(router("my dog").name)
        router.delete()

    def test_embeddings_cache(self):
        cache = EmbeddingsCache("embeddings", redis_client=self.client)
        cache.set("cat", "m", [1.0, 2.0])
        self.assertEqual(cache.mget(["cat", "dog"], "m")[0]["embedding"], [1.0, 2.0])

    def test_resp3(self):
        self.index("hash")
        with redis.Redis.from_url(URL, protocol=3) as client:
            found = client.ft("pets").search("dog")
            self.assertEqual((found[b"total_results"], found[b"results"][0][b"extra_attributes"][b"age"]), (1, b"1"))
            self.assertEqual(client.ft("pets").info()[b"num_docs"], 3)


unittest.main()
