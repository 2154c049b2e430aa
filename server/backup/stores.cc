#include "server/backup/stores.h"

#include <algorithm>
#include <charconv>

#include "fsm/snapshot/snapshot_format.h"
#include "raft/disk/snapshot_format.h"

namespace cairn::server {
namespace {

// The state's bytes, without the header and the checksums of the file.
std::string content_in_head(std::string_view head) {
    const std::size_t header_bytes = raft::snapshot_header_bytes(head).value_or(0);
    raft::SnapshotHeader header;
    std::string content;
    if (raft::decode_snapshot_header(head.substr(0, header_bytes), header) !=
        raft::SnapshotHeaderVerdict::valid) {
        return content;
    }
    for (std::size_t at = header_bytes + raft::snapshot_chunk_header_bytes; at < head.size();
         at += header.chunk_bytes + raft::snapshot_chunk_header_bytes) {
        content += head.substr(at, header.chunk_bytes);
    }
    return content;
}

}  // namespace

std::optional<fsm::Catalog> catalog_in_head(std::string_view head) {
    namespace format = fsm::snapshot;
    const std::string content = content_in_head(head);
    format::Header header;
    if (content.size() < format::header_bytes || !format::decode_header(content, header) ||
        header.version < fsm::stores_version) {
        return fsm::Catalog();
    }
    const std::optional<format::Head> parts = format::split_head(content);
    return parts ? fsm::Catalog::decode(parts->catalog) : std::nullopt;
}

std::vector<std::string> store_names(const fsm::Catalog& catalog) {
    std::vector<std::string> names;
    for (const auto& [id, store] : catalog.stores()) {
        if (store.is_published()) {
            names.push_back(store.name);
        }
    }
    std::ranges::sort(names);
    return names;
}

fsm::StoreId store_id_of(const std::string& name) {
    fsm::StoreId id = 0;
    std::from_chars(name.data(), name.data() + name.size(), id);
    return id > fsm::default_store_id && name == std::to_string(id) ? id : 0;
}

raft::IoResult<std::vector<std::string>> list_if_there(raft::FileSystem& files,
                                                       const std::string& directory) {
    const raft::IoResult<bool> exists = files.exists(directory);
    if (exists && !*exists) {
        return std::vector<std::string>();
    }
    return files.list(directory);
}

}  // namespace cairn::server
