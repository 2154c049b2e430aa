#include "server/client/values/batch_writer.h"

#include <algorithm>
#include <utility>

#include <spdlog/fmt/fmt.h>

#include "server/base/base64.h"
#include "server/base/json_text.h"
#include "server/client/api/reason.h"
#include "server/client/terminal/stop_signals.h"

namespace cairn::client {

void append_compact_value(std::string_view bytes, std::string& json) {
    std::size_t escape_bytes = 0;
    for (const char byte : bytes) {
        if (static_cast<unsigned char>(byte) < ' ') {
            escape_bytes += byte == '\n' || byte == '\r' || byte == '\t' ? 1U : 5U;
        } else if (byte == '"' || byte == '\\') {
            ++escape_bytes;
        }
    }
    if (escape_bytes <= bytes.size() / 2) {
        server::append_value_member(bytes, json);
        return;
    }
    // As text, a value of zeros would take six times its size.
    json += R"("value_base64":")";
    server::append_base64(bytes, json);
    json += '"';
}

namespace {

constexpr std::string_view envelope = R"({"prev_values":false,"operations":[)";

void append_marks(const BatchOperation& operation, std::string& json) {
    if (operation.is_lock || !operation.ttl.empty() || !operation.lease.empty()) {
        json += operation.is_lock ? R"(,"lock":true)" : R"(,"lock":false)";
    }
    if (operation.type != fsm::ValueType::unknown) {
        json += fmt::format(R"(,"type":"{}")", fsm::name_of(operation.type));
    }
}

void append_batch_operation(const BatchOperation& operation, std::string& json) {
    std::string name;
    server::append_bytes_member("name", operation.name, name);
    std::string condition;
    if (operation.index) {
        condition = *operation.index == 0 ? R"(,"create":true)"
                                          : fmt::format(R"(,"prev_index":{})", *operation.index);
    }
    json += operation.value ? R"({"put":{)" : R"({"delete":{)";
    json += name + condition;
    json += operation.ttl.empty() ? "" : R"(,"ttl":")" + operation.ttl + '"';
    if (!operation.lease.empty()) {
        json += ',';
        server::append_bytes_member("lease", operation.lease, json);
    }
    if (operation.value) {
        append_marks(operation, json);
        json += ',';
        append_compact_value(*operation.value, json);
    }
    json += "}}";
}

}  // namespace

BatchWriter::Batch BatchWriter::batch_at(const BatchSource& source, std::size_t first) const {
    Batch batch;
    for (; batch.count < operations_max_ && first + batch.count < source.count; ++batch.count) {
        const BatchOperation operation = source.at(first + batch.count);
        const std::size_t earlier_bytes = batch.operations.size();
        batch.operations += batch.count == 0 ? "" : ",";
        append_batch_operation(operation, batch.operations);
        if (batch.count > 0 && batch.operations.size() > bytes_max_) {
            batch.operations.resize(earlier_bytes);
            break;
        }
        batch.deletes = batch.deletes || !operation.value;
    }
    return batch;
}

void BatchWriter::fit_to(std::size_t max_value_bytes) {
    constexpr std::size_t envelope_bytes = envelope.size() + 2;
    bytes_max_ = std::min(bytes_max_, 6 * max_value_bytes + base_body_bytes - envelope_bytes);
}

void BatchWriter::fit_to(const WriteLimits& limits) {
    operations_max_ = cluster_operations_max_ = limits.max_operations();
    if (const std::optional<std::size_t> max_value_bytes = limits.max_value_bytes()) {
        fit_to(*max_value_bytes);
    }
}

BatchWriter::Outcome BatchWriter::write(const BatchSource& source, const CommitSink& sink) {
    // The loop ends, because each round applies a transaction or makes it smaller.
    for (std::size_t done = 0; done < source.count;) {
        if (is_stop_requested()) {
            return {Outcome::End::interrupted, done};
        }
        Batch batch = batch_at(source, done);
        const std::size_t size_bytes = batch.operations.size();
        batch.operations.insert(0, envelope).append("]}");
        auto [asked, committed] =
            call(endpoints_, Transaction{.body = batch.operations, .comment = comment_});
        if (asked.verdict.exit_status == exit_done) {
            if (sink(batch.count, committed)) {
                operations_max_ = std::min(2 * operations_max_, cluster_operations_max_);
                done += batch.count;
                continue;
            }
            mark_malformed(asked);
        }
        const unsigned status = asked.verdict.unknown || batch.count == 1 ? 0 : asked.reply.status;
        if (status == 413 && problem_reason(asked.reply) != Reason::value_too_large) {
            bytes_max_ = size_bytes / 2;
        } else if (status == 409 && batch.deletes) {
            // Leases may have too many values together, but one alone never has.
            operations_max_ = batch.count / 2;
        } else {
            return {Outcome::End::failed, done, batch.count, std::move(asked)};
        }
    }
    return {Outcome::End::complete, source.count};
}

}  // namespace cairn::client
