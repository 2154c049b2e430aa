// Walks through the declarations of one file, and passes everything they use to Requirements.
#pragma once

#include <clang/AST/DynamicRecursiveASTVisitor.h>
#include <clang/AST/ExprCXX.h>
#include <clang/AST/ExprConcepts.h>
#include <clang/AST/StmtCXX.h>
#include <clang/AST/TypeLoc.h>

#include "tests/linters/plugin/requirements.h"
#include "tests/linters/plugin/short_names.h"

namespace cairn::lint {

class MissingIncludes : public clang::DynamicRecursiveASTVisitor {
    using Base = clang::DynamicRecursiveASTVisitor;

 public:
    // The templates of a header are instantiated with types that only their users must see.
    MissingIncludes(Requirements& needs, ShortNames& short_names, bool is_source)
        : needs_(needs), short_names_(short_names) {
        ShouldVisitTemplateInstantiations = is_source;
    }

    bool TraverseDecl(clang::Decl* declaration) override {
        // The type of `[name = value]` isn't written in the file.
        if (auto* capture = llvm::dyn_cast_or_null<clang::VarDecl>(declaration);
            capture != nullptr && capture->isInitCapture()) {
            return TraverseStmt(capture->getInit());
        }
        const clang::DeclContext* outer = scope_;
        if (declaration != nullptr && !declaration->isTemplateParameter() &&
            !llvm::isa<clang::ParmVarDecl>(declaration)) {
            needs_.move_to(declaration->getLocation());
            scope_ = declaration->getDeclContext();
        }
        Base::TraverseDecl(declaration);
        scope_ = outer;
        return true;
    }

    bool TraverseNestedNameSpecifierLoc(clang::NestedNameSpecifierLoc written) override {
        const clang::NestedNameSpecifier qualifier = written.getNestedNameSpecifier();
        if (qualifier.getKind() == clang::NestedNameSpecifier::Kind::Type) {
            needs_.complete(clang::QualType(qualifier.getAsType(), 0));
        } else if (qualifier.getKind() == clang::NestedNameSpecifier::Kind::Namespace) {
            const auto [name, prefix] = qualifier.getAsNamespaceAndPrefix();
            needs_.move_to(written.getBeginLoc());
            named(name, prefix);
        }
        return Base::TraverseNestedNameSpecifierLoc(written);
    }

    bool TraverseTemplateName(clang::TemplateName name) override {
        if (const auto* written = name.getAsQualifiedTemplateName()) {
            named_template(name, written->getQualifier());
        }
        return Base::TraverseTemplateName(name);
    }

    bool VisitTypeLoc(clang::TypeLoc type) override {
        needs_.move_to(type.getBeginLoc());
        if (const auto tag = type.getAs<clang::TagTypeLoc>()) {
            // `friend class Name` declares the name.
            if (tag.getElaboratedKeywordLoc().isInvalid()) {
                named(tag.getDecl(), tag.getTypePtr()->getQualifier());
            }
        } else if (const auto alias = type.getAs<clang::TypedefTypeLoc>()) {
            named(alias.getDecl(), alias.getTypePtr()->getQualifier());
        } else if (const auto imported = type.getAs<clang::UsingTypeLoc>()) {
            named(imported.getDecl(), imported.getTypePtr()->getQualifier());
        } else if (const auto instance = type.getAs<clang::TemplateSpecializationTypeLoc>()) {
            named_template(instance.getTypePtr()->getTemplateName(),
                           instance.getQualifierLoc().getNestedNameSpecifier());
        }
        return true;
    }

    bool VisitConceptReference(clang::ConceptReference* reference) override {
        needs_.declared(reference->getFoundDecl());
        return true;
    }

    bool VisitUsingDecl(clang::UsingDecl* declaration) override {
        const clang::NamedDecl* target = nullptr;
        for (const clang::UsingShadowDecl* shadow : declaration->shadows()) {
            target = shadow->getTargetDecl();
            if (needs_.sees_any_declaration(*target)) {
                return true;
            }
        }
        needs_.declared(target);
        return true;
    }

    bool VisitUsingDirectiveDecl(clang::UsingDirectiveDecl* directive) override {
        needs_.declared(directive->getNominatedNamespaceAsWritten());
        if (directive->getDeclContext()->isFunctionOrMethod()) {
            short_names_.add(*directive);
        }
        return true;
    }

    bool VisitNamespaceAliasDecl(clang::NamespaceAliasDecl* alias) override {
        needs_.declared(alias->getAliasedNamespace());
        return true;
    }

    bool VisitCXXRecordDecl(clang::CXXRecordDecl* record) override {
        if (record->isThisDeclarationADefinition()) {
            for (const clang::CXXBaseSpecifier& base : record->bases()) {
                needs_.complete(base.getType());
            }
        }
        return true;
    }

    bool VisitFieldDecl(clang::FieldDecl* field) override {
        needs_.complete(field->getType());
        return true;
    }

    bool VisitVarDecl(clang::VarDecl* variable) override {
        if (!llvm::isa<clang::ParmVarDecl>(variable) &&
            variable->isThisDeclarationADefinition() == clang::VarDecl::Definition) {
            needs_.destructible(variable->getType());
        }
        return true;
    }

    bool VisitDecompositionDecl(clang::DecompositionDecl* binding) override {
        needs_.complete(binding->getType().getNonReferenceType());
        return true;
    }

    bool VisitFunctionDecl(clang::FunctionDecl* function) override {
        // A special member that is defaulted in its class is generated where it is used.
        if (!function->isThisDeclarationADefinition() || !function->isUserProvided()) {
            return true;
        }
        needs_.complete(function->getReturnType());
        for (const clang::ParmVarDecl* parameter : function->parameters()) {
            needs_.complete(parameter->getType());
        }
        if (llvm::isa<clang::CXXConstructorDecl, clang::CXXDestructorDecl>(function)) {
            needs_.members_destructible(*llvm::cast<clang::CXXMethodDecl>(function)->getParent());
        }
        return true;
    }

    bool VisitExpr(clang::Expr* expression) override {
        needs_.move_to(expression->getExprLoc());
        if (expression->isPRValue()) {
            needs_.complete(expression->getType());
        }
        return true;
    }

    bool VisitCXXBindTemporaryExpr(clang::CXXBindTemporaryExpr* temporary) override {
        needs_.destructible(temporary->getType());
        return true;
    }

    bool VisitCXXConstructExpr(clang::CXXConstructExpr* construction) override {
        needs_.declared(construction->getConstructor());
        return true;
    }

    bool VisitCallExpr(clang::CallExpr* call) override {
        const clang::FunctionDecl* callee = call->getDirectCallee();
        if (callee == nullptr) {
            return true;
        }
        if (call->usesADL() || llvm::isa<clang::CXXOperatorCallExpr>(call)) {
            found_by_arguments_ = call->getCallee()->IgnoreImplicit();
        }
        if (const auto* method = llvm::dyn_cast<clang::CXXMethodDecl>(callee)) {
            called(*method);
        } else if (Requirements::is_standard(*callee, {"make_unique", "make_shared"})) {
            needs_.destructible(callee->getTemplateSpecializationArgs()->get(0).getAsType());
        }
        return true;
    }

    bool VisitDeclRefExpr(clang::DeclRefExpr* reference) override {
        if (reference != found_by_arguments_) {
            named(reference->getFoundDecl(), reference->getQualifier());
        }
        needs_.declared(reference->getDecl());
        return true;
    }

    // A call in a template. One of the overloads must do, unless the arguments may bring others.
    bool VisitUnresolvedLookupExpr(clang::UnresolvedLookupExpr* lookup) override {
        const clang::NamedDecl* candidate = nullptr;
        for (const clang::NamedDecl* each : lookup->decls()) {
            if (lookup->requiresADL() || needs_.sees_any_declaration(*each)) {
                return true;
            }
            candidate = each;
        }
        needs_.declared(candidate);
        return true;
    }

    bool VisitMemberExpr(clang::MemberExpr* member) override {
        needs_.declared(member->getMemberDecl());
        return true;
    }

    bool VisitCastExpr(clang::CastExpr* cast) override {
        if (!cast->path_empty() || cast->getCastKind() == clang::CK_Dynamic) {
            object_of(cast->getType());
            object_of(cast->getSubExpr()->getType());
        }
        return true;
    }

    bool VisitUnaryExprOrTypeTraitExpr(clang::UnaryExprOrTypeTraitExpr* size) override {
        needs_.complete(size->getTypeOfArgument().getNonReferenceType());
        return true;
    }

    bool VisitArraySubscriptExpr(clang::ArraySubscriptExpr* element) override {
        needs_.complete(element->getType());
        return true;
    }

    bool VisitCXXDeleteExpr(clang::CXXDeleteExpr* deletion) override {
        needs_.complete(deletion->getDestroyedType());
        return true;
    }

    bool VisitCXXCatchStmt(clang::CXXCatchStmt* handler) override {
        if (handler->getExceptionDecl() != nullptr) {
            object_of(handler->getCaughtType());
        }
        return true;
    }

    bool VisitCXXForRangeStmt(clang::CXXForRangeStmt* loop) override {
        const clang::QualType range = loop->getRangeInit()->getType();
        needs_.move_to(loop->getBeginLoc());
        needs_.complete(range);
        needs_.elements(range->getAsCXXRecordDecl());
        return true;
    }

    // The base class skips the instances of a generic lambda.
    bool VisitLambdaExpr(clang::LambdaExpr* lambda) override {
        if (ShouldVisitTemplateInstantiations && lambda->isGenericLambda()) {
            for (const auto* instance : lambda->getDependentCallOperator()->specializations()) {
                TraverseStmt(instance->getBody());
            }
        }
        return true;
    }

 private:
    void named(const clang::NamedDecl* found, clang::NestedNameSpecifier qualifier) {
        if (found != nullptr && !qualifier) {
            short_names_.require(*found, *scope_, needs_);
        } else {
            needs_.declared(found);
        }
    }

    void named_template(clang::TemplateName name, clang::NestedNameSpecifier qualifier) {
        const clang::NamedDecl* shadow = name.getAsUsingShadowDecl();
        named(shadow != nullptr ? shadow : name.getAsTemplateDecl(), qualifier);
    }

    void object_of(clang::QualType type) {
        needs_.complete(type->getPointeeType().isNull() ? type : type->getPointeeType());
    }

    void called(const clang::CXXMethodDecl& method) {
        // The other members of a std::unique_ptr only pass the pointer on.
        if (!Requirements::is_standard(*method.getParent(), {"unique_ptr"}) ||
            method.getOverloadedOperator() == clang::OO_Equal ||
            method.getNameAsString() == "reset") {
            needs_.elements(method.getParent());
        }
    }

    Requirements& needs_;
    ShortNames& short_names_;
    const clang::DeclContext* scope_ = nullptr;
    const clang::Expr* found_by_arguments_ = nullptr;  // the callee of the current call
};

}  // namespace cairn::lint
