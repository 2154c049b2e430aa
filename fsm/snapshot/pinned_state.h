// The state as it was when a snapshot began, written part by part while entries change it. Internal
// to the state machine.
//
// Nothing is copied at the beginning. Values written since have a larger index than the snapshot,
// so they are skipped. Before one of the others is replaced or removed, the state machine calls
// preserve() (PinnedOutcomes does the same for outcomes), and the value is kept here until it has
// been read. Only the latest 100,000 events or 16 MiB are written, back to the first without its
// values.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "fsm/access/tokens.h"
#include "fsm/idempotency.h"
#include "fsm/snapshot/snapshot_format.h"
#include "fsm/state_machine.h"

namespace cairn::fsm {

class PinnedState {
 public:
    PinnedState(const StateMachine& machine, std::size_t event_bytes_max);

    // See StateMachine::rewind_snapshot(). The first call must come before the first read().
    void rewind();

    // Before it changes. Its bytes end if it is replaced or removed; otherwise they stay shared.
    enum class Change : std::uint8_t { stays, ends };
    void preserve(const Stored& stored, Change change);
    // Of the preserved values, as in Usage::bytes, without what they share.
    std::uint64_t bytes() const { return changed_bytes_; }
    PinnedOutcomes* outcomes() { return &outcomes_; }
    PinnedDeletions* deletions() { return &deletions_; }

    // See StateMachine::read_snapshot(). `machine` is the one that the snapshot began with, even if
    // it was moved.
    bool read(const StateMachine& machine, std::size_t bytes_max, std::string& out);

 private:
    enum class Phase : std::uint8_t {
        header,
        values,
        deletions,
        outcomes,
        tokens,
        events,
        footer,
        done
    };

    struct Changed {
        std::unique_ptr<Stored> stored;
        std::uint64_t bytes = 0;
    };

    // The output of one read(), and about how many bytes it can still write.
    struct Part {
        std::string& out;
        std::size_t bytes_left;

        void spend(std::size_t bytes) { bytes_left -= std::min(bytes, bytes_left); }
    };

    void read_header(Part& part);
    void read_values(const StateMachine& machine, Part& part);
    void read_deletions(const StateMachine& machine, Part& part);
    void read_outcomes(const StateMachine& machine, Part& part);
    void read_tokens(Part& part);
    void read_events(const StateMachine& machine, Part& part);
    // The next of records_, or the next bytes of the last one. False if nothing is left.
    bool write_record(Part& part);
    // The records that come before its own.
    void write_extras(const Event& event, Part& part);
    // Writes the next entry after `index` that left overdue values. False if there is none.
    bool write_overdue(const History& history, Index index, Part& part);
    void write_outcome(Index index, const KeptOutcome& outcome, Part& part);
    // The next bytes of the value whose head is written.
    void write_bytes(Part& part);

    const std::size_t event_bytes_max_;
    bool is_repeatable_ = false;
    snapshot::Header header_;
    std::vector<std::string> head_records_;
    SharedCatalog catalog_;
    Digest digest_;
    Phase phase_ = Phase::header;
    std::string read_name_;                        // all names up to this one are read
    std::map<std::string_view, Changed> changed_;  // by their own names
    std::uint64_t changed_bytes_ = 0;
    // These two are the cursors. A repeatable snapshot leaves the `read` of deletions_ and
    // outcomes_ at 0, so that the state machine preserves everything.
    std::uint64_t read_deletion_ = 0;
    Index read_outcome_ = 0;
    PinnedDeletions deletions_;
    std::string record_name_;
    std::vector<snapshot::Record> records_;  // of this name, to be written from the back
    PinnedOutcomes outcomes_;
    SharedTokens tokens_;
    Cursor event_;                 // the place before the last event written
    std::size_t event_bytes_ = 0;  // of those written
    std::size_t event_count_ = 0;
    Index overdue_index_ = UINT64_MAX;  // the last that write_overdue() wrote
    Bytes bytes_;                       // of the value or the tokens being written, or null
    Bytes next_bytes_;                  // what follows them, or null
    std::size_t bytes_written_ = 0;
};

}  // namespace cairn::fsm
