#include "fsm/snapshot/snapshot_downgrade.h"

#include <algorithm>
#include <iterator>
#include <utility>

namespace cairn::fsm {

std::uint64_t SnapshotDowngrade::Result::original_offset(std::uint64_t offset) const {
    const auto later = std::ranges::upper_bound(omissions, head.size() + offset, {},
                                                &SnapshotLoader::Omission::offset);
    return body_offset + offset + (later == omissions.begin() ? 0 : std::prev(later)->total_bytes);
}

void SnapshotDowngrade::Result::cut_comments(std::uint64_t offset, std::string& bytes) const {
    const std::uint64_t first = head.size() + offset;
    auto next = std::ranges::upper_bound(omissions, first, {}, &SnapshotLoader::Omission::offset);
    if (next == omissions.end()) {
        return;
    }
    const std::uint64_t earlier_bytes = original_offset(offset) - body_offset - offset;
    std::string kept;
    std::size_t read_bytes = 0;
    for (; next != omissions.end() && read_bytes < bytes.size(); ++next) {
        kept.append(bytes, read_bytes, next->offset - first - kept.size());
        read_bytes = next->offset - first + next->total_bytes - earlier_bytes;
    }
    bytes = kept.append(bytes, std::min(read_bytes, bytes.size()));
}

bool SnapshotDowngrade::feed(std::string_view piece) {
    const bool is_first = std::exchange(offset_, offset_ + piece.size()) == 0;
    if (is_first) {
        if (!rewrite_head(piece)) {
            error_ = "invalid state: its head can't be read";
            return false;
        }
        scanner_ = SnapshotLoader::scanner();
        scanner_.feed(result_.head);
        piece.remove_prefix(result_.body_offset);
    }
    const bool needs_more = !piece.empty() && scanner_.feed(piece);
    if (keeps_comments_ && !scanner_.omitted_comments().empty()) {
        version_ = comments_version;
        offset_ = 0;
        return true;
    }
    if (needs_more) {
        return true;
    }
    if (const std::optional<SnapshotLoader::Scanned>& scanned = scanner_.scanned()) {
        return !finish(*scanned);
    }
    LoadFailure failure;
    scanner_.finish(failure);
    error_ = failure.text;
    return false;
}

bool SnapshotDowngrade::rewrite_head(std::string_view piece) {
    const std::optional<snapshot::Head> head = snapshot::split_head(piece);
    const std::optional<Catalog> catalog = head ? Catalog::decode(head->catalog) : std::nullopt;
    server::v1::SnapshotFields fields;
    if (!head || !catalog || !fields.ParseFromString(std::string(head->fields))) {
        return false;
    }
    const Freeze freeze = Freeze::decode(fields);
    version_ = std::max(version_, freeze.suspension.is_suspended ? freeze_version : 0);
    freeze.encode(version_, fields);
    header_ = head->header;
    header_.version = version_;
    result_ = {.body_offset = head->bytes, .store_name = catalog->own_name()};
    snapshot::append_header(header_, result_.head);
    result_.head += head->periods_and_limits;
    result_.head += snapshot::fields_record(fields);
    // A client that can't load the whole state still finds the other stores in the catalog.
    // Users must not come without the bound certificates, and all who read users skip those.
    const std::string older_catalog =
        catalog->downgraded(version_ >= users_version ? version_ : wanted_).encode();
    snapshot::append_catalog_head(older_catalog.size(), result_.head);
    result_.head += older_catalog;
    return true;
}

// Returns false if it has to start again, because the digest begins with the version.
bool SnapshotDowngrade::finish(const SnapshotLoader::Scanned& scanned) {
    if (scanned.tokens_version > version_) {
        version_ = scanned.tokens_version;
        offset_ = 0;
        return false;
    }
    result_.body_bytes = scanned.bytes - result_.head.size();
    result_.omissions = std::move(scanner_.omitted_comments());
    snapshot::append_oldest({header_.applied_index}, result_.tail);
    Digest digest = scanned.digest;
    digest.add(result_.tail);
    snapshot::append_footer({header_.values, header_.outcomes, digest.value()}, result_.tail);
    return true;
}

}  // namespace cairn::fsm
