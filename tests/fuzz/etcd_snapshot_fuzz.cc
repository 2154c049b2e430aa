// The reader of etcd's snapshots. An input that starts like a bbolt file is read as it is. Any
// other is a list of changes to a valid file, which has no SHA-256 that would stop them early.
#include <algorithm>
#include <memory>
#include <utility>

#include "mvccpb/kv.pb.h"
#include "server/backup/file_sha256.h"
#include "server/backup/read_only_files.h"
#include "server/base/backup_trailer.h"
#include "server/tools/bolt_file.h"
#include "server/tools/etcd_snapshot.h"
#include "tests/fuzz/fuzz.h"

namespace cairn::fuzz {
namespace {

constexpr std::size_t page_bytes = 4096;

class StringFile final : public raft::File {
 public:
    explicit StringFile(std::string& bytes) : bytes_(bytes) {}

    raft::IoResult<void> write_at(std::uint64_t offset,
                                  std::span<const std::string_view> parts) override {
        for (const std::string_view part : parts) {
            bytes_.resize(std::max(bytes_.size(), offset + part.size()));
            bytes_.replace(offset, part.size(), part);
            offset += part.size();
        }
        return {};
    }
    raft::IoResult<void> read_at(std::uint64_t offset, std::size_t size,
                                 std::string& out) override {
        require(size <= bytes_.size() + page_bytes, "no read is much larger than the file");
        out.assign(bytes_, std::min(offset, bytes_.size()), size);
        return {};
    }
    raft::IoResult<void> sync() override { return {}; }
    raft::IoResult<std::uint64_t> size() override { return bytes_.size(); }

 private:
    std::string& bytes_;
};

class StringFileSystem final : public server::ReadOnlyFileSystem {
 public:
    explicit StringFileSystem(std::string bytes) : bytes_(std::move(bytes)) {}

    raft::IoResult<std::unique_ptr<raft::File>> open(const std::string& /*path*/,
                                                     OpenMode /*mode*/) override {
        return std::unique_ptr<raft::File>(std::make_unique<StringFile>(bytes_));
    }
    raft::IoResult<bool> exists(const std::string& /*path*/) override { return true; }
    raft::IoResult<std::vector<std::string>> list(const std::string& /*directory*/) override {
        return std::vector<std::string>();
    }

 private:
    std::string bytes_;
};

server::Expected<server::ReadEtcdSnapshot> read_database(std::string bytes) {
    StringFileSystem files(std::move(bytes));
    return server::read_etcd_snapshot(files, "db", "");
}

std::string database_of(const fsm::StateMachine& state) {
    std::string bytes;
    StringFile file(bytes);
    require(server::write_etcd_snapshot(state, file).has_value(), "a state can be written");
    bytes.resize(bytes.size() - server::Sha256::digest_bytes);
    return bytes;
}

std::string big_endian(int small_number) {
    return std::string(7, '\0') + static_cast<char>(small_number);
}

// etcd keeps small buckets inside the root's page, which BoltWriter never does. The file ends with
// the leaf of "meta", the root and the free list; "meta" is the root's third and last element.
void inline_meta_bucket(std::string& bytes) {
    constexpr std::size_t value_size_offset = 60;
    const std::size_t root = bytes.size() - 2 * page_bytes;
    const std::string bucket = std::string(16, '\0') + bytes.substr(root - page_bytes, 80);
    bytes.replace(bytes.find("meta", root) + 4, bucket.size(), bucket);
    bytes[root + value_size_offset] = static_cast<char>(bucket.size());
}

// Has a branch, a value that spans pages, a replaced and a deleted key, and a missing lease.
std::string sample_database() {
    std::string bytes;
    StringFile file(bytes);
    server::BoltWriter database(file);
    for (int i = 0; i < 8; ++i) {
        mvccpb::KeyValue key;
        key.set_key("/sample/" + std::to_string(i % 6));
        key.set_value(std::string(i == 3 ? page_bytes : 1, 'v'));
        key.set_create_revision(2);
        key.set_mod_revision(2 + i / 2);
        key.set_version(1 + i / 2);
        key.set_lease(i % 3);
        database.add(big_endian(2 + i / 2) + '_' + big_endian(i % 2) + (i == 7 ? "t" : ""),
                     key.SerializeAsString());
    }
    database.end_bucket("key");
    database.add(big_endian(1), "\x08\x01\x10\x3c");  // id 1, 60 seconds
    database.end_bucket("lease");
    database.add("finishedCompactRev", big_endian(2) + '_' + big_endian(0));
    database.end_bucket("meta");
    require(database.finish().has_value(), "the sample can be written");
    inline_meta_bucket(bytes);
    require(read_database(bytes).value().summary.keys == 5, "the sample is valid");
    return bytes;
}

// Changes only the beginnings of pages, because the rest is padding.
std::string changed_sample(Fields fields) {
    static const std::string sample = sample_database();
    std::string bytes = sample;
    while (!fields.empty()) {
        const std::size_t page = fields.byte() * page_bytes % bytes.size();
        const std::size_t offset = page + fields.byte();
        const std::string_view change = fields.bytes(1 + fields.byte() % 32U);
        bytes.replace(offset, change.size(), change);
    }
    return bytes;
}

}  // namespace

void run_input(std::string_view input) {
    const auto first = read_database(server::has_bolt_magic(input) ? std::string(input)
                                                                   : changed_sample(Fields(input)));
    // Writing raises the revision, which could then exceed the reader's limit.
    if (!first || first->summary.revision > fsm::Index{1} << 51U) {
        return;
    }
    const auto second = read_database(database_of(first->state));
    require(second && second->summary.keys == first->summary.keys &&
                second->summary.leases == first->summary.leases,
            "an accepted file keeps its keys and leases when it is written and read again");
}

std::vector<std::string> seed_inputs() {
    std::string hashed = sample_database();
    StringFile file(hashed);
    require(server::append_sha256(file, hashed.size()).has_value(), "the sample can be hashed");
    // The last two change a leaf's number of elements, and a branch's first child.
    return {sample_database(), hashed, "\x02\x0a\x20\x01", "\x06\x18\x20\x06"};
}

}  // namespace cairn::fuzz
