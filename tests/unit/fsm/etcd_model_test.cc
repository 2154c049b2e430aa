// The etcd API's commands and reads against a model, mixed with Cairn's own writes.
#include "tests/support/etcd_model.h"

#include <algorithm>
#include <cstdint>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <random>
#include <string>
#include <utility>
#include <vector>

#include <doctest/doctest.h>

#include "fsm/command.h"
#include "fsm/etcd/txn_reader.h"
#include "fsm/state_machine.h"
#include "tests/support/etcd_draw.h"
#include "tests/unit/fsm/teams.h"

namespace {

using namespace cairn;
using namespace cairn::fsm;
using namespace cairn::fsm::test;
using namespace std::string_literals;

// How often something happened that the test is meant to reach.
using EtcdCoverage = std::map<std::string, int>;

void require_same(const server::v1::EtcdOutput& actual, const server::v1::EtcdOutput& expected,
                  const google::protobuf::Message& request) {
    if (actual.SerializeAsString() != expected.SerializeAsString()) {
        CAPTURE(request.ShortDebugString());
        REQUIRE(actual.ShortDebugString() == expected.ShortDebugString());
    }
}

class EtcdRun {
 public:
    EtcdRun(std::uint64_t seed, EtcdCoverage& coverage) : random_(seed), coverage_(coverage) {
        // One replica forgets soon, and the other is replaced by its snapshots.
        forgetful_.limit_history({.events_max = 1 + below(40)});
        std::string command;
        encode_version(etcd_version - 1, command);
        apply(command);
    }

    void step() {
        stamp_ns_ += static_cast<std::int64_t>(below(below(50) == 0 ? 3000 : 100)) * 1'000'000;
        if (machine_.version() < etcd_version) {
            std::string raise;
            encode_version(etcd_version, raise);
            apply(below(30) == 0 ? raise : own_command());
            return;
        }
        below(3) == 0 ? apply(own_command()) : apply(draw_.command());
        if (readers_.size() < 6) {
            readers_.emplace_back(draw_.reading(), below(4) == 0 ? forgetful_ : machine_, model_);
        }
        std::erase_if(readers_, [this](Reader& reader) { return read_on(reader); });
        snapshot_on();
    }

 private:
    struct Reader {
        Reader(etcdserverpb::TxnRequest request, const StateMachine& from, const EtcdModel& model)
            : txn(std::move(request)),
              machine(from),
              reader(txn, from),
              index(from.applied_index()),
              expected(model.read(txn, index)) {}

        const etcdserverpb::TxnRequest txn;
        const StateMachine& machine;
        TxnReader reader;
        const Index index;
        const server::v1::EtcdOutput expected;
    };

    std::uint64_t below(std::uint64_t bound) { return random_() % bound; }

    std::int64_t some_revision(const std::string& key) {
        const auto found = model_.keys().find(key);
        const ModelKey known = found == model_.keys().end() ? ModelKey() : found->second;
        const Index now = machine_.revision();
        const Index choices[] = {known.mod, known.create, now,
                                 now + 1,   now - 1,      now - std::min<Index>(now, below(40))};
        return static_cast<std::int64_t>(choices[below(std::size(choices))]);
    }

    // The named lease sorts first, so that a delete meets it before the values tied to it.
    std::string own_command() {
        const std::string& name = draw_.keys[below(draw_.keys.size())];
        const std::int64_t ttl_ns = static_cast<std::int64_t>(1 + below(2000)) * 1'000'000;
        const std::uint64_t kind = below(40);
        std::string command;
        Operations operations;
        if (kind < 12) {
            encode_set(name, draw_.value(), below(2) == 0 ? std::optional(ttl_ns) : std::nullopt,
                       false, command);
        } else if (kind < 16) {
            encode_delete(below(4) == 0 ? name_of_lease(draw_.lease()) : name, 0, command);
        } else if (kind < 24) {
            operations.put(name, 1, below(3) == 0 ? name_of_lease(draw_.lease()) : "+lease");
        } else if (kind < 26) {
            operations.touch(name, 1);
        } else if (kind == 26 && below(4) == 0) {
            expire_many_later(operations);
        } else if (kind < 36) {
            encode_clock(std::nullopt, command);
        }
        if (operations.transaction.operations_size() > 0) {
            encode_transaction(operations.transaction, command);
        }
        return command;
    }

    // More than one entry can expire.
    static void expire_many_later(Operations& operations) {
        for (int number = 100; number < 225; ++number) {
            operations.put("m/" + std::to_string(number), 1);
            auto& put = *operations.transaction.mutable_operations()->rbegin()->mutable_put();
            put.mutable_ttl()->set_nanos(200'000'000);
        }
    }

    Output apply_everywhere(const std::string& command, std::vector<Event>& events) {
        const Index index = machine_.applied_index() + 1 + below(2);
        const Output output = machine_.apply(index, stamp_ns_, command, events);
        for (StateMachine* const replica : {&forgetful_, &restarted_}) {
            std::vector<Event> replica_events;
            const bool is_awaited = replica == &restarted_ || index % 2 == 0;
            const Output other =
                replica->apply(index, stamp_ns_, command, replica_events, is_awaited);
            REQUIRE(other.status == output.status);
            if (is_awaited) {
                REQUIRE(other.value.value_or(Value()).bytes.or_empty() ==
                        output.value.value_or(Value()).bytes.or_empty());
            }
            REQUIRE(change_texts(replica_events) == change_texts(events));
        }
        return output;
    }

    void apply(const std::string& command) {
        std::vector<Event> events;
        apply_everywhere(command, events);
        for (const Event& event : events) {
            if (event.expired && is_reserved(event.name)) {
                REQUIRE(model_.keys().at(event.name).deadline_ns <= stamp_ns_);
                ++coverage_["lease expired"];
            }
        }
        const auto changes = model_.follow(events, machine_.applied_index(), machine_.version());
        REQUIRE(change_texts(events) == change_texts(changes));
        for (const auto& [name, key] : model_.keys()) {
            if (is_reserved(name) && !machine_.has_overdue()) {
                REQUIRE(key.deadline_ns > stamp_ns_);
            }
        }
        check_revisions();
    }

    void apply(const server::v1::EtcdCommand& etcd) {
        server::v1::Command command;
        *command.mutable_etcd() = etcd;
        const bool had_overdue = machine_.has_overdue();
        std::vector<Event> events;
        const Output output = apply_everywhere(command.SerializeAsString(), events);
        const EtcdOutcome expected = model_.predict(etcd, machine_.applied_index(), stamp_ns_);
        REQUIRE(output.status == Status::ok);
        REQUIRE(is_coherent(output));
        server::v1::EtcdOutput actual;
        REQUIRE(actual.ParseFromString(std::string(*output.value->bytes)));
        require_same(actual, expected.output, etcd);
        REQUIRE(output.index == expected.revision);
        REQUIRE(change_texts(events) == change_texts(expected.changes));
        REQUIRE(std::ranges::none_of(events, &Event::expired));
        REQUIRE((had_overdue || !machine_.has_overdue()));
        model_.take(expected, machine_.applied_index());
        check_revisions();
        ++coverage_["refusal " + std::to_string(actual.refusal())];
        coverage_["write among overdue values"] += had_overdue && !events.empty() ? 1 : 0;
        coverage_["time held back"] += !had_overdue && machine_.time_ns() < stamp_ns_ ? 1 : 0;
        coverage_["lease renewed"] += expected.renewed.empty() ? 0 : 1;
    }

    void check_revisions() const {
        const Index index = machine_.applied_index();
        for (const StateMachine* const each : {&machine_, &forgetful_, &restarted_}) {
            REQUIRE(each->revision() == model_.revision_at(index));
            REQUIRE(each->compact_index() == model_.compact_index_at(index));
            REQUIRE(each->size() == model_.keys().size());
        }
    }

    // Returns whether it has finished.
    bool read_on(Reader& reader) {
        std::size_t work_left = below(10) == 0 ? 200 : 1 + below(4);
        if (!reader.reader.step(reader.machine, work_left)) {
            REQUIRE(work_left == 0);
            return false;
        }
        TxnReading& reading = reader.reader.reading();
        REQUIRE(reading.revision == model_.revision_at(reader.index));
        if (&reader.machine == &forgetful_ && reading.refusal == Refusal::compacted) {
            ++coverage_["history too short"];
            return true;
        }
        ++coverage_["read, refusal " + std::to_string(static_cast<int>(reading.refusal))];
        coverage_["read during writes"] += reading.revision != machine_.revision() ? 1 : 0;
        require_same(output_of(reader.txn, std::move(reading)), reader.expected, reader.txn);
        return true;
    }

    // The snapshot is written while entries are applied. What it loads to must read the same.
    void snapshot_on() {
        if (!machine_.snapshot_in_progress()) {
            machine_.begin_snapshot();
            snapshot_.clear();
            snapshot_digest_ = machine_.digest();
        }
        if (machine_.read_snapshot(1 + below(3000), snapshot_)) {
            return;
        }
        machine_.end_snapshot();
        const StateMachine loaded = loaded_from(snapshot_);
        REQUIRE(loaded.digest() == snapshot_digest_);
        for (int count = 0; count < 10; ++count) {
            for (Reader reader(draw_.reading(), loaded, model_); !read_on(reader);) {
            }
        }
        REQUIRE(restarted_.digest() == machine_.digest());
        REQUIRE(forgetful_.digest() == machine_.digest());
        snapshot_.clear();
        restarted_.begin_snapshot();
        restarted_.read_snapshot(SIZE_MAX, snapshot_);
        restarted_ = loaded_from(snapshot_);
        ++coverage_["snapshot loaded"];
    }

    std::mt19937_64 random_;
    EtcdCoverage& coverage_;
    const EtcdDraw draw_{
        .below = [this](std::uint64_t bound) { return below(bound); },
        .value = [this] { return std::string(below(3), below(2) == 0 ? 'x' : '\xe0'); },
        .revision = [this](const std::string& key) { return some_revision(key); },
        .keys = {"+lease", "/a", "/a/", "/a\0"s, "a", "a/b", "b", "m/101", "m/224", "\xff\xff"},
        .bounds = {"\0"s, ".", ".etcd-leases/8", "/", "/a0", "a\0"s, "m/220", "m0", "\xff"}};
    EtcdModel model_;
    StateMachine machine_;
    StateMachine forgetful_;
    StateMachine restarted_;
    std::list<Reader> readers_;
    std::int64_t stamp_ns_ = second_ns;
    std::string snapshot_;
    std::uint64_t snapshot_digest_ = 0;
};

EtcdCoverage run_etcd_seeds(std::uint64_t first, std::uint64_t count) {
    EtcdCoverage coverage;
    for (std::uint64_t seed = first; seed < first + count; ++seed) {
        CAPTURE(seed);
        EtcdRun run(seed, coverage);
        for (int step = 0; step < 800; ++step) {
            run.step();
        }
    }
    return coverage;
}

}  // namespace

TEST_CASE("etcd: random commands and reads against a model") {
    EtcdCoverage coverage = run_etcd_seeds(1, 12);
    std::vector<std::string> wanted = {
        "lease expired",  "lease renewed",     "write among overdue values",
        "time held back", "history too short", "read during writes",
        "snapshot loaded"};
    for (const Refusal refusal :
         {Refusal::none, Refusal::duplicate_key, Refusal::writes_and_reads_past,
          Refusal::key_not_found, Refusal::lease_not_found, Refusal::lease_exists,
          Refusal::lease_tied, Refusal::compacted, Refusal::future_revision}) {
        wanted.push_back("refusal " + std::to_string(static_cast<int>(refusal)));
    }
    for (const Refusal refusal : {Refusal::none, Refusal::compacted, Refusal::future_revision}) {
        wanted.push_back("read, refusal " + std::to_string(static_cast<int>(refusal)));
    }
    for (const std::string& what : wanted) {
        CAPTURE(what);
        CHECK(coverage[what] >= 3);
    }
}

TEST_CASE("etcd: many more random commands and reads" * doctest::test_suite("long")) {
    CHECK(run_etcd_seeds(100, 200)["snapshot loaded"] > 200);
}
