// Reads snapshots that a real etcd wouldn't write. They have no SHA-256, like a copy of its
// database file, so only the reader's own checks find the faults.
#include "server/tools/etcd_snapshot.h"

#include <map>
#include <string>
#include <utility>

#include <doctest/doctest.h>

#include "authpb/auth.pb.h"
#include "mvccpb/kv.pb.h"
#include "server/tools/bolt_file.h"
#include "tests/support/memory_file_system.h"

namespace cairn::server {
namespace {

using raft::test::MemoryFileSystem;

std::string etcd_number(int number) {
    return std::string(7, '\0') + static_cast<char>(number);
}

std::string etcd_revision(int revision) {
    return etcd_number(revision) + '_' + etcd_number(0);
}

struct EtcdDatabase {
    void put(int revision, const std::string& name, const std::string& value, int lease = 0) {
        mvccpb::KeyValue change;
        change.set_key(name);
        change.set_value(value);
        change.set_create_revision(revision);
        change.set_mod_revision(revision);
        change.set_version(1);
        change.set_lease(lease);
        buckets["key"][etcd_revision(revision)] = change.SerializeAsString();
    }

    void remove(int revision, const std::string& name) {
        mvccpb::KeyValue change;
        change.set_key(name);
        buckets["key"][etcd_revision(revision) + 't'] = change.SerializeAsString();
    }

    void write(MemoryFileSystem& files) const {
        files.set_content("/etcd/db", "");
        const auto file = files.open("/etcd/db", raft::FileSystem::OpenMode::read_write);
        BoltWriter writer(*file.value());
        for (const auto& [name, entries] : buckets) {
            for (const auto& [key, value] : entries) {
                writer.add(key, value);
            }
            writer.end_bucket(name);
        }
        REQUIRE(writer.finish().has_value());
        REQUIRE(file.value()->sync().has_value());
    }

    Expected<ReadEtcdSnapshot> read() const {
        MemoryFileSystem files;
        write(files);
        return read_etcd_snapshot(files, "/etcd/db", "");
    }

    std::map<std::string, std::map<std::string, std::string>> buckets{
        {"key", {}}, {"lease", {}}, {"meta", {}}};
};

void check_etcd_damage(const Expected<ReadEtcdSnapshot>& result, const std::string& text) {
    REQUIRE_FALSE(result.has_value());
    CHECK(result.error().kind == Error::Kind::damaged);
    CHECK_MESSAGE(result.error().text.ends_with(text), result.error().text);
}

TEST_CASE("etcd snapshot: the newest change of each key counts") {
    EtcdDatabase database;
    database.put(2, "b", "old");
    database.put(3, "a", "deleted");
    database.put(4, "c", "deleted");
    database.remove(5, "c");
    database.put(6, "b", "new");
    database.put(7, "c", "again");
    database.remove(8, "a");
    const ReadEtcdSnapshot read = database.read().value();
    CHECK(read.summary.revision == 8);
    REQUIRE(read.state.size() == 2);
    CHECK(*read.state.get("b").value().bytes == "new");
    CHECK(*read.state.get("c").value().bytes == "again");
}

TEST_CASE("etcd snapshot: a key whose lease is missing stays, with a warning") {
    EtcdDatabase database;
    database.put(2, "a", "1", 7);
    const ReadEtcdSnapshot read = database.read().value();
    CHECK(read.state.get("a").value().lease == nullptr);
    REQUIRE(read.summary.warnings.size() == 1);
    CHECK(read.summary.warnings.front().starts_with("keys whose lease is missing"));
}

TEST_CASE("etcd snapshot: invalid records are refused") {
    EtcdDatabase database;
    database.put(2, "a", "1");
    SUBCASE("no bucket of keys") {
        database.buckets.erase("key");
        check_etcd_damage(database.read(), "no bucket \"key\"");
    }
    SUBCASE("a compaction without a revision") {
        database.buckets["meta"]["finishedCompactRev"] = "3";
        check_etcd_damage(database.read(), "finishedCompactRev is not a revision");
    }
    SUBCASE("a change without a revision") {
        database.buckets["key"]["3"] = "";
        check_etcd_damage(database.read(), "a change has an invalid revision");
    }
    SUBCASE("a lease under another id") {
        database.buckets["lease"][etcd_number(7)] = "\x08\x06\x10\x3c";  // id 6, TTL 60
        check_etcd_damage(database.read(), "a lease can't be decoded");
    }
    SUBCASE("a revision that JSON can't represent") {
        database.buckets["meta"]["finishedCompactRev"] = etcd_revision(0).replace(1, 1, "\x10");
        check_etcd_damage(database.read(), "can't continue from revision 4503599627370496");
    }
}

TEST_CASE("etcd snapshot: a page that would hide or reorder changes is refused") {
    EtcdDatabase database;
    database.put(2, "a", "1");
    database.put(3, "b", "2");
    MemoryFileSystem files;
    database.write(files);
    std::string bytes = files.content("/etcd/db");
    constexpr std::size_t keys_page_offset = std::size_t{2} * 4096;  // after the meta pages
    std::string expected;
    SUBCASE("another kind of page") {
        bytes[keys_page_offset + 8] = 16;
        expected = "page 2 has an invalid header";
    }
    SUBCASE("keys out of order") {
        bytes.replace(bytes.find(etcd_revision(2)), etcd_revision(4).size(), etcd_revision(4));
        expected = "page 2 has keys that are out of order";
    }
    files.set_content("/etcd/db", bytes);
    check_etcd_damage(read_etcd_snapshot(files, "/etcd/db", ""), expected);
}

TEST_CASE("etcd snapshot: users that can't be restored as they were are a fault") {
    EtcdDatabase database;
    std::string expected;
    SUBCASE("authentication without root, which would leave the cluster open") {
        database.buckets["auth"]["authEnabled"] = "\1";
        expected = "the user \"root\" is missing";
    }
    SUBCASE("a permission with an empty range") {
        authpb::Role role;
        role.set_name("reader");
        role.add_keypermission()->set_key("b");
        role.mutable_keypermission(0)->set_range_end("a");
        database.buckets["authRoles"]["reader"] = role.SerializeAsString();
        expected = "the role \"reader\" has a permission with an empty range";
    }
    const std::string fault = database.read().value().users.fault.value_or("");
    CHECK_MESSAGE(fault.starts_with(expected), fault);
}

}  // namespace
}  // namespace cairn::server
