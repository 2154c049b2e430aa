// Reads a snapshot that StateMachine::read_snapshot() wrote and makes the same state machine of it.
//
// Owned by one thread, any. The bytes come in parts cut anywhere and are checked as they come:
// everything that a StateMachine doesn't write is refused, and so is a state whose digest differs
// from the one in the footer. Besides the state, the loader holds at most one record in memory. It
// doesn't know which snapshot is the right one: that is up to Raft.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "cairn/server/v1/command.pb.h"
#include "fsm/snapshot/snapshot_format.h"
#include "fsm/state_machine.h"
#include "fsm/text.h"

namespace cairn::fsm {

// For people: why this program can't go on with data of `version`. It ends with the advice.
std::string newer_version_text(Version version);
inline constexpr std::string_view upgrade_advice =
    "upgrade it, or use a later version of Cairn for this data";

struct LoadFailure {
    std::string text;
    bool is_newer = false;  // intact, but only a later program can read it
};

class SnapshotLoader {
 public:
    // The snapshot without its recent events is its first `head_bytes`, and then `tail`.
    struct WithoutEvents {
        std::uint64_t head_bytes = 0;
        std::string tail;
    };
    // Returns a loader that keeps no values, and stops after the tokens with scanned() set. The
    // snapshot must have at least transactions_version.
    static SnapshotLoader scanner();
    const std::optional<WithoutEvents>& scanned() const { return scanned_; }

    // The next part. False when this isn't a snapshot, now or at an earlier part: finish() says
    // why, and more parts change nothing.
    bool feed(std::string_view bytes);

    // After the last part, once. None, and why, when the snapshot isn't whole or isn't one.
    std::optional<StateMachine> finish(LoadFailure& failure);
    // Usage::bytes of the values so far.
    std::uint64_t data_bytes() const { return machine_.bytes() + values_ * value_overhead_bytes; }

 private:
    // What to do when the bytes it waits for are there.
    using Step = void (SnapshotLoader::*)();

    // Calls `step` when the current record has `bytes` more.
    void expect(std::size_t bytes, Step step);
    void wait_for_tag();
    void on_header();
    void on_periods_head();
    void on_periods();
    void on_limits();
    void on_tag();
    void on_fields_head();
    void on_fields();
    void on_catalog_head();
    void on_catalog();
    // These use the fields that came before a record. They return false if those don't fit.
    bool take_version_fields(snapshot::Record& record, Value& value);
    bool take_event_fields(Event& event);
    bool set_counts(Value& value, Index first_index, std::uint64_t overwrites) const;
    bool set_marks(Marks& marks, std::uint64_t bits) const;
    void on_extras_head();
    void on_extras();
    void on_notes_head();
    void on_notes();
    void on_comment_head();
    void on_comment();
    void share_comment(Attribution& attribution, Index index);
    void on_value_head();
    void on_name();
    void on_value();
    void on_outcome_head();
    void on_outcome();
    void on_tokens_head();
    void on_tokens();
    void on_event_head();
    void on_event();
    void on_overdue();
    void on_oldest();
    void on_footer();
    void on_excess();
    Bytes lease_if_current(std::string_view name, Index index) const;
    bool is_name_in_order(std::string_view name) const;
    void fail(const char* reason);

    bool is_name(std::string_view name) const { return is_storable_name(name, header_.version); }
    bool is_index(Index index) const { return index != 0 && index <= header_.applied_index; }
    // Of a value: permanent, or no further off than the longest ttl.
    bool is_deadline(std::int64_t deadline_ns) const;
    bool is_output(const Output& output) const;
    bool is_event(const snapshot::EventHead& head) const;

    std::string_view record_;  // the part of the current one that has been read
    std::string carried_;      // holds it if it began in an earlier feed(); otherwise empty
    std::size_t wanted_ = snapshot::header_bytes;
    Step step_ = &SnapshotLoader::on_header;

    snapshot::Header header_;
    snapshot::ValueHead value_;
    snapshot::OutcomeHead outcome_;
    snapshot::EventHead event_;
    std::string fields_record_;  // of the next value or event; empty: it has none
    server::v1::SnapshotFields fields_;
    snapshot::Extras extras_;   // of the next outcome or event
    snapshot::Record next_;     // of the next value, once there are notes
    std::size_t by_bytes_ = 0;  // of its notes
    bool is_deletion_ = false;
    Past past_;  // of the same name
    std::string last_name_;
    Attribution last_author_;  // shared by the values that one token wrote
    std::string comment_;      // of the next value; empty: it has none
    // Recent ones by a hash of their index, so that the values of a change share theirs again.
    std::vector<Attribution> comments_;
    Index last_entry_index_ = 0;
    std::int64_t last_deadline_ns_ = 0;
    std::uint64_t values_ = 0;
    std::uint64_t outcomes_ = 0;
    bool tokens_left_ = false;
    bool events_left_ = false;
    Digest digest_;
    StateMachine machine_;

    bool only_scans_ = false;
    std::optional<WithoutEvents> scanned_;
    std::uint64_t bytes_taken_ = 0;
    LoadFailure failure_;  // its text is empty while there is none
};

}  // namespace cairn::fsm
