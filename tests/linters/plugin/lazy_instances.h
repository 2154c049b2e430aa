// Clang instantiates a constexpr function as soon as code refers to it, and most of the standard
// library is constexpr. This skips the instances that only run-time code needs.
//
// It can't foresee every constant expression. If one lacks a function, the unit doesn't compile,
// and clang_tidy.py checks it again without shortcuts.
#pragma once

#include <clang/AST/ASTLambda.h>
#include <clang/Basic/SourceManager.h>
#include <clang/Sema/Sema.h>
#include <clang/Sema/TemplateInstCallback.h>
#include <llvm/ADT/STLExtras.h>

namespace cairn::lint {

class LazyInstances : public clang::TemplateInstantiationCallback {
    using Step = clang::Sema::CodeSynthesisContext;

 public:
    void initialize(const clang::Sema&) override {}
    void finalize(const clang::Sema&) override {}

    // Clang skips the body of an instance if it has skipped that of the template.
    void atTemplateBegin(const clang::Sema& sema, const Step& step) override {
        auto* function = llvm::dyn_cast_or_null<clang::FunctionDecl>(step.Entity);
        if (step.Kind != Step::TemplateInstantiation || function == nullptr ||
            skipped_ != nullptr || !may_skip(sema, *function) || !is_run_time_code(sema)) {
            return;
        }
        clang::FunctionDecl* pattern = function->getTemplateInstantiationPattern();
        if (pattern != nullptr && pattern->doesThisDeclarationHaveABody()) {
            skipped_ = function;
            pattern_ = pattern;
            pattern_->setHasSkippedBody(true);
        }
    }

    void atTemplateEnd(const clang::Sema&, const Step& step) override {
        if (skipped_ == nullptr || step.Entity != skipped_ ||
            step.Kind != Step::TemplateInstantiation) {
            return;
        }
        pattern_->setHasSkippedBody(false);
        // A later constant expression then instantiates it. Private functions must be defined.
        if (skipped_->isExternallyVisible() &&
            clang::isExternalFormalLinkage(skipped_->getType()->getLinkage())) {
            skipped_->setHasSkippedBody(false);
        }
        skipped_ = nullptr;
    }

 private:
    static bool may_skip(const clang::Sema& sema, const clang::FunctionDecl& function) {
        if (!function.isConstexpr() || function.isConsteval() || function.isDefaulted() ||
            function.getReturnType()->isUndeducedType() ||
            !sema.getSourceManager().isInSystemHeader(function.getLocation())) {
            return false;
        }
        const clang::TemplateArgumentList* arguments = function.getTemplateSpecializationArgs();
        return arguments == nullptr || llvm::none_of(arguments->asArray(), has_generic_call);
    }

    // Only the library instantiates a generic lambda that it gets, and the checks must see that.
    static bool has_generic_call(const clang::TemplateArgument& argument) {
        if (argument.getKind() == clang::TemplateArgument::Pack) {
            return llvm::any_of(argument.pack_elements(), has_generic_call);
        }
        return argument.getKind() == clang::TemplateArgument::Type &&
               is_generic_callable(argument.getAsType().getNonReferenceType());
    }

    static bool is_generic_callable(clang::QualType type) {
        const auto* record = type->getAsCXXRecordDecl();
        if (record == nullptr || !record->hasDefinition()) {
            return false;
        }
        const clang::ASTContext& context = record->getASTContext();
        if (context.getSourceManager().isInSystemHeader(record->getLocation())) {
            return false;
        }
        const auto calls =
            record->lookup(context.DeclarationNames.getCXXOperatorName(clang::OO_Call));
        return llvm::any_of(calls, [](const clang::NamedDecl* call) {
            return llvm::isa<clang::FunctionTemplateDecl>(call->getUnderlyingDecl());
        });
    }

    static bool is_run_time_code(const clang::Sema& sema) {
        for (const auto& outer : sema.ExprEvalContexts) {
            const auto* initialized =
                llvm::dyn_cast_or_null<clang::VarDecl>(outer.ManglingContextDecl);
            if (outer.isConstantEvaluated() ||
                (initialized != nullptr && initialized->isConstexpr())) {
                return false;
            }
        }
        const clang::DeclContext* context = sema.CurContext;
        while (clang::isLambdaCallOperator(context)) {
            context = context->getParent()->getParent();
        }
        const auto* caller = llvm::dyn_cast<clang::FunctionDecl>(context);
        return caller != nullptr && !caller->isConstexpr();
    }

    clang::FunctionDecl* skipped_ = nullptr;
    clang::FunctionDecl* pattern_ = nullptr;
};

}  // namespace cairn::lint
