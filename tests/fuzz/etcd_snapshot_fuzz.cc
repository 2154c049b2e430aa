// The reader of etcd's snapshots. An input that starts like a bbolt file is read as it is. Any
// other is a list of changes to a valid file, which has no SHA-256 that would stop them early.
#include <algorithm>
#include <memory>
#include <utility>

#include "mvccpb/kv.pb.h"
#include "server/base/backup_trailer.h"
#include "server/tools/bolt_file.h"
#include "server/tools/etcd_snapshot.h"
#include "server/tools/read_only_files.h"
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

class StringFileSystem final : public server::OneFileSystem {
 public:
    explicit StringFileSystem(std::string bytes) : bytes_(std::move(bytes)) {}

    raft::IoResult<std::unique_ptr<raft::File>> open(const std::string& /*path*/,
                                                     OpenMode /*mode*/) override {
        return std::unique_ptr<raft::File>(std::make_unique<StringFile>(bytes_));
    }

 private:
    std::string bytes_;
};

server::ReadEtcdSnapshot read_database(std::string bytes) {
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

std::string sample_database() {
    server::EtcdImport sample;
    require(sample.begin(100).empty(), "the sample has a valid revision");
    sample.add_lease(1, 60);
    for (int i = 0; i < 9; ++i) {
        mvccpb::KeyValue key;
        key.set_key(std::to_string(i));
        key.set_value(std::string(i == 4 ? page_bytes : 1, 'v'));
        key.set_create_revision(2);
        key.set_mod_revision(2 + i / 2);
        key.set_version(1 + i / 2);
        key.set_lease(i % 2);
        require(sample.add_key(key).empty(), "the sample has valid keys");
    }
    return database_of(sample.machine);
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
    const server::ReadEtcdSnapshot first = read_database(
        server::has_bolt_magic(input) ? std::string(input) : changed_sample(Fields(input)));
    // Writing raises the revision, which could then exceed the reader's limit.
    if (!first.error.empty() || first.summary.revision > fsm::Index{1} << 51U) {
        return;
    }
    const server::ReadEtcdSnapshot second = read_database(database_of(first.state));
    require(second.error.empty() && second.summary.keys == first.summary.keys &&
                second.summary.leases == first.summary.leases,
            "an accepted file keeps its keys and leases when it is written and read again");
}

std::vector<std::string> seed_inputs() {
    return {sample_database(), "\x07\x0a\x20\x01", "\x0b\x18\x20\x0b"};
}

}  // namespace cairn::fuzz
