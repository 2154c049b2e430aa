// The loader refuses a snapshot that has a correct checksum but describes an impossible state.

#include <cstdint>
#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "fsm/snapshot/snapshot.h"
#include "fsm/snapshot/snapshot_format.h"
#include "tests/unit/fsm/snapshot_loading.h"

namespace {

using namespace cairn::fsm;
using snapshot_loading::load;
using snapshot_loading::refusal;

// A stream record by record, with the digest it must have.
struct Stream {
    explicit Stream(snapshot::Header with = {1, 10, 1'000, 7, 0, 0}) : header(with) {
        snapshot::append_header(header, bytes);
        snapshot::add_header(header, digest);
    }
    Stream& value(const std::string& name, const std::string& content, Index index = 3,
                  std::int64_t deadline_ns = 0) {
        snapshot::Record added;
        added.bytes = Bytes(content);
        added.index = index;
        added.deadline_ns = deadline_ns;
        snapshot::append_record(name, added, bytes);
        snapshot::add_record(name, added, digest);
        bytes += content;
        digest.add_part(content);
        return *this;
    }
    Stream& outcome(Index index, const KeptOutcome& kept) {
        snapshot::append_outcome_head(index, kept, bytes);
        snapshot::add_outcome_head(index, kept, digest);
        if (const Value* const content = snapshot::value_of(kept.output)) {
            bytes += *content->bytes;
            digest.add_part(*content->bytes);
        }
        return *this;
    }
    std::string end() {
        std::string all = bytes;
        snapshot::append_footer({header.values, header.outcomes, digest.value()}, all);
        return all;
    }

    snapshot::Header header;
    Digest digest;
    std::string bytes;
};

KeptOutcome kept(const std::string& key, Status status, Output::Kind kind, Index index) {
    KeptOutcome outcome;
    outcome.key = key;
    outcome.fingerprint = 9;
    outcome.deadline_ns = idempotency_retention_ns + 500;
    outcome.output.status = status;
    outcome.output.kind = kind;
    outcome.output.index = index;
    return outcome;
}

Value value_at(Index index, std::int64_t deadline_ns = 0) {
    return {Bytes("v"), index, deadline_ns};
}

}  // namespace

TEST_CASE("snapshot: a header that no state has") {
    CHECK(load(Stream().end()));
    CHECK(refusal("CairnFSN" + Stream().end().substr(8)) == "not a snapshot");
    std::string other_version = Stream().end();
    other_version[8] = 0;
    CHECK(refusal(other_version) == "not a snapshot");
    other_version[8] = 99;
    CHECK(refusal(other_version) == newer_version_text(99));
    CHECK(refusal(Stream({1, 10, -1, 0, 0, 0}).end()) == "negative cluster time");
    CHECK(refusal(Stream({1, 0, 1, 0, 0, 0}).end()) == "cluster time without log entries");
    CHECK(refusal(Stream({1, 0, 0, 1, 0, 0}).end()) == "cluster time without log entries");
    CHECK(refusal(Stream({1, 10, 1, 0, 11, 0}).end()) ==
          "more values or idempotency results than log entries");
    CHECK(refusal(Stream({1, 10, 1, 0, 0, 11}).end()) ==
          "more values or idempotency results than log entries");
    // A lie about how many follow costs no memory.
    CHECK(refusal(Stream({1, ~Index{0}, 1, 0, ~Index{0}, ~Index{0}}).end()) ==
          "unexpected record type");
    Stream counts({1, 10, 1, 0, 0, 0});
    counts.header.values = 1;
    CHECK(refusal(counts.end()) == "the record counts in header and footer differ");
}

TEST_CASE("snapshot: a value that no state has") {
    const snapshot::Header one{1, 10, 1'000, 7, 1, 0};
    const snapshot::Header two{1, 10, 1'000, 7, 2, 0};
    constexpr std::int64_t last_ns = 1'000 + ttl_ns_max;
    CHECK(load(Stream(one).value("a", "", 10, last_ns).end()));
    CHECK(load(Stream(one).value(std::string(512, 'n'), "v", 1, 1).end()));
    CHECK(load(Stream(two).value("a", "x").value("b", "").end()));
    CHECK(refusal(Stream(two).value("b", "x").value("a", "").end()) == "names are not sorted");
    CHECK(refusal(Stream(two).value("a", "x").value("a", "").end()) == "names are not sorted");
    for (const Index index : {Index{0}, Index{11}}) {
        CHECK(refusal(Stream(one).value("a", "x", index).end()) ==
              "invalid index or expiry time of a value");
    }
    for (const std::int64_t deadline_ns : {std::int64_t{-1}, last_ns + 1}) {
        CHECK(refusal(Stream(one).value("a", "x", 3, deadline_ns).end()) ==
              "invalid index or expiry time of a value");
    }
    for (const std::string& name : {std::string(), std::string(4097, 'n')}) {
        CHECK(refusal(Stream(one).value(name, "x").end()) == "invalid length of a name or value");
    }
    for (const auto& name :
         std::vector<std::string>{"a/", "../a", "\xff", "\n", std::string(513, 'n')}) {
        CHECK(refusal(Stream(one).value(name, "x").end()) == "invalid name");
    }
    CHECK(refusal(Stream(one).value("a", "x").value("b", "").end()) == "unexpected record type");
    CHECK(refusal(Stream(two).value("a", "x").end()) == "unexpected record type");
    Stream other(one);
    other.value("a", "x").digest.add(1);
    CHECK(refusal(other.end()) == "checksum mismatch");
    // The size is refused before the bytes are there.
    std::string head = Stream(one).value("a", "x").bytes.substr(0, snapshot::header_bytes + 23);
    const std::size_t size_at = snapshot::header_bytes + 3;
    head.replace(size_at, 4, std::string("\1\0\0\4", 4));  // 64 MiB and 1
    CHECK(refusal(head) == "invalid length of a name or value");
    head.replace(size_at, 4, std::string("\0\0\0\4", 4));
    CHECK(refusal(head) == "the snapshot is incomplete");
}

TEST_CASE("snapshot: an outcome that no state has") {
    using Kind = Output::Kind;
    const snapshot::Header one{1, 10, 1'000, 7, 0, 1};
    const auto is_taken = [&](const KeptOutcome& outcome, Index index = 5) {
        return load(Stream(one).outcome(index, outcome).end()).has_value();
    };
    const KeptOutcome good = kept("k", Status::not_found, Kind::update, 0);
    CHECK(is_taken(good));
    CHECK(is_taken(good, 10));
    CHECK_FALSE(is_taken(good, 11));
    CHECK_FALSE(is_taken(good, 0));
    CHECK(is_taken(kept(std::string(255, 'k'), Status::not_found, Kind::update, 0)));
    CHECK_FALSE(is_taken(kept("", Status::not_found, Kind::update, 0)));
    KeptOutcome late = good;
    late.deadline_ns = 1'000 + idempotency_retention_ns;
    CHECK(is_taken(late));
    late.deadline_ns += 1;
    CHECK_FALSE(is_taken(late));
    late.deadline_ns = 0;
    CHECK_FALSE(is_taken(late));

    // What was written has its entry's index; what was found, an earlier one.
    CHECK(is_taken(kept("k", Status::ok, Kind::set, 5)));
    CHECK_FALSE(is_taken(kept("k", Status::ok, Kind::set, 4)));
    CHECK(is_taken(kept("k", Status::conflict, Kind::update, 4)));
    CHECK_FALSE(is_taken(kept("k", Status::conflict, Kind::update, 5)));
    KeptOutcome updated = kept("k", Status::ok, Kind::update, 5);
    CHECK_FALSE(is_taken(updated));
    updated.output.prev_value = value_at(4);
    CHECK(is_taken(updated));
    updated.output.prev_value = value_at(5);
    CHECK_FALSE(is_taken(updated));
    KeptOutcome removed = kept("k", Status::ok, Kind::remove, 4);
    removed.output.value = value_at(4, 1'000 + ttl_ns_max);
    CHECK(is_taken(removed));
    removed.output.value = value_at(4, 1'001 + ttl_ns_max);
    CHECK_FALSE(is_taken(removed));
    removed.output.value = value_at(3);
    CHECK_FALSE(is_taken(removed));

    // Never kept at all.
    CHECK_FALSE(is_taken(kept("k", Status::invalid, Kind::set, 0)));
    CHECK_FALSE(is_taken(kept("k", Status::idempotency_mismatch, Kind::set, 0)));
    CHECK_FALSE(is_taken(kept("k", Status::ok, Kind::none, 0)));
    CHECK_FALSE(is_taken(kept("k", static_cast<Status>(6), Kind::set, 0)));
    CHECK_FALSE(is_taken(kept("k", Status::ok, static_cast<Kind>(5), 5)));
}

TEST_CASE("snapshot: outcomes out of order, doubled, missing or too large") {
    using Kind = Output::Kind;
    const snapshot::Header one{1, 10, 1'000, 7, 0, 1};
    const snapshot::Header two{1, 10, 1'000, 7, 0, 2};
    const KeptOutcome good = kept("k", Status::not_found, Kind::update, 0);
    const auto pair = [&](Index first, const KeptOutcome& a, Index second, const KeptOutcome& b) {
        return load(Stream(two).outcome(first, a).outcome(second, b).end()).has_value();
    };
    const KeptOutcome next = kept("l", Status::not_found, Kind::update, 0);
    CHECK(pair(4, good, 5, next));
    CHECK_FALSE(pair(4, good, 4, next));
    CHECK_FALSE(pair(5, good, 4, next));
    CHECK_FALSE(pair(4, good, 5, good));  // the same key
    KeptOutcome earlier = next;
    earlier.deadline_ns -= 1;
    CHECK_FALSE(pair(4, good, 5, earlier));
    CHECK(pair(4, earlier, 5, good));
    CHECK_FALSE(load(Stream(two).outcome(4, good).end()));

    // The size is refused before the bytes are there.
    KeptOutcome removed = kept("k", Status::ok, Kind::remove, 4);
    removed.output.value = value_at(4);
    std::string head = Stream(one).outcome(5, removed).bytes;
    const std::size_t size_at = snapshot::header_bytes + 2;
    head.resize(snapshot::header_bytes + snapshot::outcome_head_bytes);
    head.replace(size_at, 4, std::string("\1\0\0\x10", 4));  // 256 MiB and 1
    CHECK(refusal(head) == "invalid length of an idempotency key or its result");
    head.replace(size_at, 4, std::string("\0\0\0\4", 4));
    CHECK(refusal(head) == "the snapshot is incomplete");
}

TEST_CASE("snapshot: an earlier version has no expiry") {
    Stream stream({transactions_version, 10, 1'000, 7, 1, 0});
    snapshot::Record older{value_at(2).bytes, 2, 900, true, true, {}, {}, {}, {}};
    snapshot::append_record("a", older, stream.bytes);
    CHECK(refusal(stream.bytes + "v") == "an earlier version that expires");
}
