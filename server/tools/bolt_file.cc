// The format, with sizes in bytes:
//
//     page            id 8 | kind 2 | elements 2 | further pages 4 | elements | keys and values
//     leaf element    is a bucket 4 | distance to its key 4 | key size 4 | value size 4
//     branch element  distance to its key 4 | key size 4 | child page 8
//     bucket          root page 8 | sequence 8 | its only leaf, if the root page is 0
//     pages 0 and 1   page header | magic 4 | version 4 | page size 4 | flags 4 | root bucket 16 |
//                     free list page 8 | pages 8 | transaction 8 | FNV-1a from the magic on 8
#include "server/tools/bolt_file.h"

#include <array>
#include <bit>
#include <optional>

#include <boost/endian/conversion.hpp>
#include <spdlog/fmt/fmt.h>

namespace cairn::server {
namespace {
namespace bolt {

constexpr std::uint32_t magic = 0xed0cdaed;
constexpr std::uint32_t version = 2;
constexpr std::uint16_t branch_kind = 1;
constexpr std::uint16_t leaf_kind = 2;
constexpr std::uint16_t meta_kind = 4;
constexpr std::uint16_t free_list_kind = 16;
constexpr std::size_t header_bytes = 16;
constexpr std::size_t element_bytes = 16;
constexpr std::size_t bucket_bytes = 16;
constexpr std::size_t meta_hashed_bytes = 56;
constexpr std::size_t meta_page_bytes = header_bytes + meta_hashed_bytes + 8;
constexpr std::size_t page_bytes_min = 512;
constexpr std::size_t written_page_bytes = 4096;
constexpr std::size_t written_children_max = 100;

template <std::size_t Bytes>
std::uint64_t load(std::string_view from, std::size_t offset) {
    return boost::endian::endian_load<std::uint64_t, Bytes, boost::endian::order::little>(
        reinterpret_cast<const unsigned char*>(from.data()) + offset);
}

template <std::size_t Bytes>
void append(std::uint64_t number, std::string& out) {
    for (std::size_t i = 0; i < Bytes; ++i) {
        out += static_cast<char>(number >> (8 * i));
    }
}

std::uint64_t fnv1a(std::string_view bytes) {
    std::uint64_t hash = 0xcbf29ce484222325U;
    for (const char byte : bytes) {
        hash = (hash ^ static_cast<unsigned char>(byte)) * 0x100000001b3U;
    }
    return hash;
}

std::string encode_bucket(std::uint64_t root_page_id) {
    std::string bucket;
    append<8>(root_page_id, bucket);
    append<8>(0, bucket);
    return bucket;
}

struct Meta {
    std::uint64_t page_bytes = 0;
    std::string root;
    std::uint64_t pages = 0;
    std::uint64_t transaction = 0;
};

std::optional<Meta> decode_meta(std::string_view page) {
    const std::string_view body = page.substr(header_bytes);
    const std::uint64_t page_bytes = load<4>(body, 8);
    if (!has_bolt_magic(page) || load<4>(body, 4) != version || page_bytes < page_bytes_min ||
        !std::has_single_bit(page_bytes) ||
        load<8>(body, meta_hashed_bytes) != fnv1a(body.substr(0, meta_hashed_bytes))) {
        return std::nullopt;
    }
    return Meta{page_bytes, std::string(body.substr(16, bucket_bytes)), load<8>(body, 40),
                load<8>(body, 48)};
}

Error page_error(std::uint64_t id, std::string_view what) {
    return Error::damaged(fmt::format("corrupt: page {} {}", id, what));
}

}  // namespace bolt
}  // namespace

bool has_bolt_magic(std::string_view head) {
    return head.size() >= bolt_magic_end && bolt::load<4>(head, bolt::header_bytes) == bolt::magic;
}

Expected<> BoltReader::read(std::uint64_t offset, std::uint64_t bytes, std::string& out) {
    if (const raft::IoResult<void> result = file_.read_at(offset, bytes, out); !result) {
        return Error::damaged("can't be read: " + result.error().message());
    }
    return out.size() == bytes ? Expected<>()
                               : Error::damaged(fmt::format(
                                     "truncated: the file ends before byte {}", offset + bytes));
}

Expected<> BoltReader::open(std::uint64_t bytes) {
    bolt::Meta newest;
    for (std::uint64_t id = 0; id < 2; ++id) {
        std::string page;
        RAFT_RETURN_IF_FAILED(read(id * page_bytes_, bolt::meta_page_bytes, page));
        // bbolt would use the other meta page, but that may silently lose the last transaction.
        const std::optional<bolt::Meta> meta = bolt::decode_meta(page);
        if (!meta || (id > 0 && meta->page_bytes != page_bytes_)) {
            return bolt::page_error(id, "is not a valid meta page");
        }
        page_bytes_ = meta->page_bytes;
        if (id == 0 || meta->transaction > newest.transaction) {
            newest = *meta;
        }
    }
    if (newest.pages > bytes / page_bytes_) {
        return Error::damaged(fmt::format("truncated: the file has {} of its {} pages",
                                          bytes / page_bytes_, newest.pages));
    }
    if (bytes % page_bytes_ != 0) {
        return Error::damaged(
            "truncated or extended: the file ends with neither a whole page nor a SHA-256");
    }
    is_claimed_.assign(newest.pages, false);
    return read_tree(newest.root, [this](std::string_view name, std::string_view bucket) {
        buckets_.emplace(name, bucket);
        return Expected<>();
    });
}

Expected<> BoltReader::read_backward(const std::string& bucket, const Visitor& visit) {
    const auto found = buckets_.find(bucket);
    return found == buckets_.end()
               ? Error::damaged(fmt::format(
                     "corrupt, or another program's database: no bucket \"{}\"", bucket))
               : read_tree(found->second, visit);
}

bool BoltReader::claim(std::uint64_t id) {
    if (id < 2 || id >= is_claimed_.size() || is_claimed_[id]) {
        return false;
    }
    is_claimed_[id] = true;
    return true;
}

Expected<> BoltReader::read_page(std::uint64_t id, std::string& page) {
    RAFT_RETURN_IF_FAILED(read(id * page_bytes_, page_bytes_, page));
    if (bolt::load<8>(page, 0) != id) {
        return bolt::page_error(id, "has the wrong id");
    }
    const std::uint64_t further = bolt::load<4>(page, 12);
    for (std::uint64_t i = 1; i <= further; ++i) {
        if (!claim(id + i)) {
            return bolt::page_error(id, "has the wrong size");
        }
    }
    return further == 0 ? Expected<>() : read(id * page_bytes_, (further + 1) * page_bytes_, page);
}

Expected<> BoltReader::read_tree(std::string_view bucket, const Visitor& visit) {
    TreeTraversal walk{visit};
    const std::uint64_t root = bucket.size() < bolt::bucket_bytes ? 0 : bolt::load<8>(bucket, 0);
    if (root == 0 && bucket.size() >= bolt::bucket_bytes + bolt::header_bytes) {
        RAFT_RETURN_IF_FAILED(visit_page(bucket.substr(bolt::bucket_bytes), walk));
    } else if (claim(root)) {
        walk.pending_pages.push_back(root);
    } else {
        return bolt::page_error(root, "can't be the root of a bucket");
    }
    for (std::string page; !walk.pending_pages.empty();) {
        RAFT_RETURN_IF_FAILED(read_page(walk.pending_pages.back(), page));
        walk.pending_pages.pop_back();
        RAFT_RETURN_IF_FAILED(visit_page(page, walk));
    }
    return {};
}

Expected<> BoltReader::visit_page(std::string_view page, TreeTraversal& walk) {
    const std::uint64_t id = bolt::load<8>(page, 0);
    const std::uint64_t kind = bolt::load<2>(page, 8);
    const std::uint64_t elements_end =
        bolt::header_bytes + bolt::load<2>(page, 10) * bolt::element_bytes;
    const bool is_leaf = kind == bolt::leaf_kind;
    const bool may_be_empty = is_leaf && walk.pending_pages.empty() && walk.previous_key.empty();
    if ((!is_leaf && kind != bolt::branch_kind) || elements_end > page.size() ||
        (elements_end == bolt::header_bytes && !may_be_empty)) {
        return bolt::page_error(id, "has an invalid header");
    }
    // Pages have no checksum, but bbolt leaves no gaps, so a wrong count or size shows here.
    std::uint64_t end = elements_end;
    for (std::size_t at = bolt::header_bytes; at < elements_end; at += bolt::element_bytes) {
        const std::size_t key_fields = is_leaf ? at + 4 : at;
        const bool is_adjacent = at + bolt::load<4>(page, key_fields) == end;
        const std::uint64_t key_bytes = bolt::load<4>(page, key_fields + 4);
        end += key_bytes + (is_leaf ? bolt::load<4>(page, at + 12) : 0);
        if (!is_adjacent || key_bytes == 0 || end > page.size()) {
            return bolt::page_error(id, "has an invalid element");
        }
        if (!is_leaf && !claim(walk.pending_pages.emplace_back(bolt::load<8>(page, at + 8)))) {
            return bolt::page_error(id, "refers to a page that is missing or already in use");
        }
    }
    for (std::size_t at = elements_end; is_leaf && at > bolt::header_bytes;) {
        at -= bolt::element_bytes;
        const std::string_view data = page.substr(at + bolt::load<4>(page, at + 4));
        const std::string_view key = data.substr(0, bolt::load<4>(page, at + 8));
        if (!walk.previous_key.empty() && key >= walk.previous_key) {
            return bolt::page_error(id, "has keys that are out of order");
        }
        walk.previous_key = key;
        RAFT_RETURN_IF_FAILED(
            walk.visit(key, data.substr(key.size(), bolt::load<4>(page, at + 12))));
    }
    return {};
}

std::uint64_t BoltWriter::write_page(std::uint16_t kind, std::size_t count, std::string_view body) {
    const std::uint64_t id = next_page_id_;
    const std::size_t further = (bolt::header_bytes + body.size() - 1) / bolt::written_page_bytes;
    std::string page;
    bolt::append<8>(id, page);
    bolt::append<2>(kind, page);
    bolt::append<2>(count, page);
    bolt::append<4>(further, page);
    page += body;
    page.resize((further + 1) * bolt::written_page_bytes);
    if (written_) {
        written_ =
            file_.write_at(id * bolt::written_page_bytes, std::array{std::string_view(page)});
    }
    next_page_id_ += further + 1;
    return id;
}

std::uint64_t BoltWriter::write_leaf(const Entries& entries, bool are_buckets) {
    std::string elements;
    std::string data;
    for (const auto& [key, value] : entries) {
        const std::size_t distance =
            entries.size() * bolt::element_bytes - elements.size() + data.size();
        bolt::append<4>(are_buckets ? 1 : 0, elements);
        bolt::append<4>(distance, elements);
        bolt::append<4>(key.size(), elements);
        bolt::append<4>(value.size(), elements);
        data.append(key).append(value);
    }
    return write_page(bolt::leaf_kind, entries.size(), elements + data);
}

void BoltWriter::end_leaf() {
    children_.push_back({leaf_.empty() ? "" : leaf_.front().first, write_leaf(leaf_, false)});
    leaf_.clear();
    leaf_bytes_ = 0;
}

void BoltWriter::add(std::string key, std::string value) {
    const std::size_t bytes = bolt::element_bytes + key.size() + value.size();
    if (!leaf_.empty() && bolt::header_bytes + leaf_bytes_ + bytes > bolt::written_page_bytes) {
        end_leaf();
    }
    leaf_.emplace_back(std::move(key), std::move(value));
    leaf_bytes_ += bytes;
}

// Spreads the children evenly, because bbolt needs at least two in each branch.
void BoltWriter::write_branch_level() {
    const std::vector<Child> level = std::exchange(children_, {});
    const std::size_t branches = (level.size() - 1) / bolt::written_children_max + 1;
    for (std::size_t branch = 0; branch < branches; ++branch) {
        const std::size_t first = level.size() * branch / branches;
        const std::size_t end = level.size() * (branch + 1) / branches;
        std::string elements;
        std::string keys;
        for (std::size_t i = first; i < end; ++i) {
            bolt::append<4>((end - i) * bolt::element_bytes + keys.size(), elements);
            bolt::append<4>(level[i].first_key.size(), elements);
            bolt::append<8>(level[i].page_id, elements);
            keys += level[i].first_key;
        }
        children_.push_back(
            {level[first].first_key, write_page(bolt::branch_kind, end - first, elements + keys)});
    }
}

void BoltWriter::end_bucket(std::string name) {
    end_leaf();
    while (children_.size() > 1) {
        write_branch_level();
    }
    buckets_.emplace_back(std::move(name), bolt::encode_bucket(children_.front().page_id));
    children_.clear();
}

raft::IoResult<std::uint64_t> BoltWriter::finish() {
    const std::uint64_t root = write_leaf(buckets_, true);
    const std::uint64_t free_list = write_page(bolt::free_list_kind, 0, {});
    const std::uint64_t pages = std::exchange(next_page_id_, 0);
    for (std::uint64_t transaction = 0; transaction < 2; ++transaction) {
        std::string meta;
        bolt::append<4>(bolt::magic, meta);
        bolt::append<4>(bolt::version, meta);
        bolt::append<4>(bolt::written_page_bytes, meta);
        bolt::append<4>(0, meta);
        meta += bolt::encode_bucket(root);
        bolt::append<8>(free_list, meta);
        bolt::append<8>(pages, meta);
        bolt::append<8>(transaction, meta);
        bolt::append<8>(bolt::fnv1a(meta), meta);
        write_page(bolt::meta_kind, 0, meta);
    }
    RAFT_RETURN_IF_FAILED(written_);
    return pages * bolt::written_page_bytes;
}

}  // namespace cairn::server
