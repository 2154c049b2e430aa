// SnapshotLoader: reads the comments of values.
#include "fsm/snapshot/snapshot.h"

namespace cairn::fsm {

void SnapshotLoader::on_comment_head() {
    const std::size_t bytes = snapshot::decode<std::uint16_t>(record_);
    if (header_.version < comments_version) {
        return fail("unexpected record type");
    }
    if (bytes == 0 || bytes > comment_bytes_max) {
        return fail("invalid length of a comment");
    }
    expect(bytes, &SnapshotLoader::on_comment);
}

void SnapshotLoader::on_comment() {
    comment_ = record_.substr(snapshot::comment_head_bytes);
    if (!is_valid_comment(comment_)) {
        return fail("invalid comment");
    }
    wait_for_tag();
}

void SnapshotLoader::share_comment(Attribution& attribution, Index index) {
    constexpr std::size_t recent_count = 1021;  // a prime, because indexes can have any stride
    comments_.resize(recent_count);
    Attribution& recent = comments_[index % recent_count];
    recent.assign(attribution.author(), comment_);
    attribution = recent;
}

}  // namespace cairn::fsm
