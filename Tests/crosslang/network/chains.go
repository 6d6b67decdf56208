// Generates certificate chains, and prints the verdicts of Go's crypto/x509 as lines of JSON.
//
// usage: chains SEED COUNT
//
// The first chains have one variation each, and the others up to four. The seed determines everything but the keys.
// Chain N has the files N.chain, N.key, N.trusted and N.crl in the working directory.
package main

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	cryptorand "crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"math/big"
	"math/rand"
	"net"
	"net/url"
	"os"
	"slices"
	"strconv"
	"time"
)

type link struct {
	x509.Certificate
	key    crypto.Signer
	issuer *link
	// Further certificates for the same subject, and their issuers.
	others                                            []*link
	isTrusted, isPresented, isRevoked, isForged, isV1 bool
	hasOldKeyID                                       bool
}

type variation struct {
	places []string
	name   string
	apply  func(*link)
}

var (
	leaf, root, middle = []string{"leaf"}, []string{"root"}, []string{"intermediate"}
	authority, issued  = slices.Concat(root, middle), slices.Concat(middle, leaf)
	every              = slices.Concat(authority, leaf)
	now                = time.Now()
	rsaKey             = must(rsa.GenerateKey(cryptorand.Reader, 2048))
	serial             int64
)

var variations = []variation{
	{every, "version 1", func(l *link) { l.isV1 = true }},
	{every, "no basic constraints", func(l *link) { l.BasicConstraintsValid = false }},
	{every, "as from keytool", func(l *link) { l.BasicConstraintsValid, l.KeyUsage = false, 0 }},
	{authority, "CA:FALSE", func(l *link) { l.IsCA = false }},
	{leaf, "CA:TRUE", func(l *link) { l.IsCA = true }},
	{authority, "path length 0", func(l *link) { l.MaxPathLen, l.MaxPathLenZero = 0, true }},
	{authority, "path length 1", func(l *link) { l.MaxPathLen = 1 }},
	{every, "unknown extension", extension(false, "\x05\x00", 1, 2, 3, 4)},
	{every, "unknown critical extension", extension(true, "\x05\x00", 1, 2, 3, 5)},
	{every, "Netscape's type for mail", extension(false, "\x03\x02\x05\x20", 2, 16, 840, 1, 113730, 1, 1)},
	{middle, "requires a policy", requirePolicy},
	{leaf, "has the required policy", func(l *link) {
		requirePolicy(l.issuer)
		for ; l != nil; l = l.issuer {
			l.Policies = []x509.OID{must(x509.ParseOID("1.2.3"))}
		}
	}},

	{every, "no key usage", func(l *link) { l.KeyUsage = 0 }},
	{every, "only keyEncipherment", func(l *link) { l.KeyUsage = x509.KeyUsageKeyEncipherment }},
	{every, "for clients", usage(x509.ExtKeyUsageClientAuth)},
	{every, "for servers", usage(x509.ExtKeyUsageServerAuth)},
	{every, "for anything", usage(x509.ExtKeyUsageAny)},
	{every, "for code", usage(x509.ExtKeyUsageCodeSigning)},

	{every, "expired", func(l *link) { l.NotAfter = now.Add(-time.Hour) }},
	{every, "not yet valid", func(l *link) { l.NotBefore = now.Add(12 * time.Hour) }},
	{every, "valid until 9999", func(l *link) { l.NotAfter = time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC) }},
	{every, "revoked", func(l *link) { l.isRevoked = true }},

	{every, "SHA-1", func(l *link) { l.SignatureAlgorithm = x509.ECDSAWithSHA1 }},
	{every, "forged", func(l *link) { l.isForged = true }},
	{leaf, "RSA", func(l *link) { l.key = rsaKey }},
	{leaf, "Ed25519", func(l *link) { _, l.key, _ = ed25519.GenerateKey(nil) }},

	{authority, "permits all names", func(l *link) {
		l.PermittedDNSDomainsCritical = true
		l.PermittedIPRanges, l.PermittedDNSDomains = network("127.0.0.0/8"), []string{"ok.test"}
		l.PermittedEmailAddresses, l.PermittedURIDomains = []string{"ok.test"}, []string{".ok.test"}
	}},
	{authority, "permits other addresses", func(l *link) { l.PermittedIPRanges = network("10.0.0.0/8") }},
	{authority, "excludes the address", func(l *link) { l.ExcludedIPRanges = network("127.0.0.1/32") }},
	{authority, "permits other domains", func(l *link) { l.PermittedDNSDomains = []string{"k.test"} }},
	{authority, "excludes the domain", func(l *link) { l.ExcludedDNSDomains = []string{"OK.test"} }},
	{authority, "excludes a part of the wildcard", func(l *link) { l.ExcludedDNSDomains = []string{"no.any.ok.test"} }},
	{authority, "permits other mail", func(l *link) { l.PermittedEmailAddresses = []string{"no.test"} }},
	{authority, "permits other URIs", func(l *link) { l.PermittedURIDomains = []string{"no.test"} }},
	{authority, "permits URIs of the parent domain", func(l *link) { l.PermittedURIDomains = []string{"ok.test"} }},
	{authority, "permits mail of the parent domain", func(l *link) { l.PermittedEmailAddresses = []string{"test"} }},
	{authority, "permits the subject", directory(false, "ok")},
	{authority, "permits the subject, critically", directory(true, "ok")},
	{authority, "permits other subjects", directory(false, "no")},
	{leaf, "only an address", func(l *link) { l.DNSNames, l.EmailAddresses, l.URIs = nil, nil, nil }},
	{leaf, "forbidden mail in the subject", func(l *link) {
		l.issuer.PermittedEmailAddresses = []string{"ok.test"}
		value := asn1.RawValue{Tag: asn1.TagIA5String, Bytes: []byte("a@no.test")}
		l.Subject.ExtraNames = []pkix.AttributeTypeAndValue{{Type: []int{1, 2, 840, 113549, 1, 9, 1}, Value: value}}
	}},

	{leaf, "subject of its issuer", func(l *link) { l.Subject = l.issuer.Subject }},
	{middle, "its issuer's next key", func(l *link) { l.Subject, l.issuer.MaxPathLenZero = l.issuer.Subject, true }},
	{issued, "outdated key identifier", func(l *link) { l.hasOldKeyID = true }},
	{issued, "trusted", func(l *link) { l.isTrusted = true }},
	{middle, "trusted, of version 1", func(l *link) { l.isTrusted, l.isV1 = true, true }},
	{middle, "missing", func(l *link) { l.isPresented = false }},
	{root, "presented", func(l *link) { l.isPresented = true }},
	{root, "not trusted", func(l *link) { l.isTrusted = false }},
	{authority, "issued twice", func(l *link) { twin(l) }},
	{authority, "renewed", func(l *link) { twin(l).NotAfter = now.Add(-time.Hour) }},
	{authority, "has a namesake", func(l *link) { twin(l).key = newKey() }},
	{authority, "cross-signed by a stranger", func(l *link) { crossSign(l).isTrusted = false }},
	{authority, "cross-signed", func(l *link) { crossSign(l) }},
	{authority, "only cross-signed", func(l *link) { crossSign(l); l.isTrusted, l.isPresented = false, false }},
}

var requirePolicy = extension(false, "\x30\x03\x80\x01\x00", 2, 5, 29, 36)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func extension(isCritical bool, value string, id ...int) func(*link) {
	return func(l *link) {
		others := slices.DeleteFunc(slices.Clone(l.ExtraExtensions), func(e pkix.Extension) bool { return e.Id.Equal(id) })
		l.ExtraExtensions = append(others, pkix.Extension{Id: id, Critical: isCritical, Value: []byte(value)})
	}
}

// Name constraints that permit 127.0.0.0/8 and the subjects of an organization. Go cannot write the latter.
func directory(isCritical bool, organization string) func(*link) {
	der := func(tag byte, content string) string { return string([]byte{tag, byte(len(content))}) + content }
	name := must(asn1.Marshal(pkix.Name{Organization: []string{organization}}.ToRDNSequence()))
	subtrees := der(0x30, der(0xa4, string(name))) + der(0x30, der(0x87, "\x7f\x00\x00\x00\xff\x00\x00\x00"))
	return extension(isCritical, der(0x30, der(0xa0, subtrees)), 2, 5, 29, 30)
}

func usage(usage x509.ExtKeyUsage) func(*link) {
	return func(l *link) { l.ExtKeyUsage = []x509.ExtKeyUsage{usage} }
}

func network(text string) []*net.IPNet {
	_, parsed, err := net.ParseCIDR(text)
	return []*net.IPNet{must(parsed, err)}
}

// Later variations do not affect the twin.
func twin(l *link) *link {
	other := *l
	l.others = append(l.others, &other)
	return &other
}

func crossSign(l *link) *link {
	other := twin(l)
	other.issuer, other.isTrusted, other.isPresented = newLink(nil), false, true
	l.others = append(l.others, other.issuer)
	return other.issuer
}

func newKey() crypto.Signer { return must(ecdsa.GenerateKey(elliptic.P256(), cryptorand.Reader)) }

// An authority with a name of its own.
func newLink(issuer *link) *link {
	serial++
	return &link{key: newKey(), issuer: issuer, isTrusted: issuer == nil, isPresented: issuer != nil, Certificate: x509.Certificate{
		Subject:   pkix.Name{Organization: []string{"ok"}, CommonName: fmt.Sprintf("n%d.test", serial)},
		NotBefore: now.AddDate(0, 0, -1), NotAfter: now.AddDate(0, 0, 1),
		BasicConstraintsValid: true, IsCA: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
	}}
}

// A valid chain, with its leaf first.
func newChain(intermediates int) []*link {
	chain := []*link{newLink(nil)}
	for range intermediates + 1 {
		chain = slices.Insert(chain, 0, newLink(chain[0]))
	}
	l := chain[0]
	l.IsCA, l.KeyUsage = false, x509.KeyUsageDigitalSignature
	l.IPAddresses, l.DNSNames = []net.IP{{127, 0, 0, 1}}, []string{"a.ok.test", "*.any.ok.test"}
	l.EmailAddresses, l.URIs = []string{"a@ok.test"}, []*url.URL{must(url.Parse("spiffe://a.ok.test/b"))}
	return chain
}

func (l *link) signer() (*x509.Certificate, crypto.Signer) {
	issuer := l
	if l.issuer != nil {
		issuer = l.issuer
	}
	return &x509.Certificate{Subject: issuer.Subject, KeyUsage: x509.KeyUsageCRLSign, SubjectKeyId: issuer.keyID()}, issuer.key
}

func (l *link) keyID() []byte {
	hash := sha256.Sum256(must(x509.MarshalPKIXPublicKey(l.key.Public())))
	return hash[:20]
}

func (l *link) sign() *x509.Certificate {
	serial++
	l.SerialNumber, l.SubjectKeyId = big.NewInt(serial), l.keyID()
	parent, key := l.signer()
	if l.isForged {
		key = newKey()
	}
	if l.hasOldKeyID {
		parent.SubjectKeyId = []byte("old")
	}
	if !l.IsCA {
		l.MaxPathLen, l.MaxPathLenZero = 0, false
	}
	der := must(x509.CreateCertificate(cryptorand.Reader, &l.Certificate, parent, l.key.Public(), key))
	if l.isV1 {
		var outer struct {
			Fields    []asn1.RawValue
			Algorithm asn1.RawValue
			Signature asn1.BitString
		}
		must(asn1.Unmarshal(der, &outer))
		// Without the version and the extensions.
		outer.Fields = outer.Fields[1:7]
		hash := sha256.Sum256(must(asn1.Marshal(outer.Fields)))
		signature := must(key.Sign(cryptorand.Reader, hash[:], crypto.SHA256))
		outer.Signature = asn1.BitString{Bytes: signature, BitLength: 8 * len(signature)}
		der = must(asn1.Marshal(outer))
	}
	return must(x509.ParseCertificate(der))
}

func (l *link) revocationList() []byte {
	parent, key := l.signer()
	list := x509.RevocationList{Number: big.NewInt(1), ThisUpdate: now, NextUpdate: now.AddDate(0, 0, 1),
		RevokedCertificateEntries: []x509.RevocationListEntry{{SerialNumber: l.SerialNumber, RevocationTime: now}}}
	return must(x509.CreateRevocationList(cryptorand.Reader, &list, parent, key))
}

// Writes the files, and returns the verdicts. Like etcd, a server compares only the presented certificates with the revocations.
func judge(number int, links []*link) (ofServer, ofClient bool) {
	files := map[string][]byte{"trusted": nil, "crl": nil}
	add := func(file, label string, der []byte) {
		files[file] = append(files[file], pem.EncodeToMemory(&pem.Block{Type: label, Bytes: der})...)
	}
	add("key", "PRIVATE KEY", must(x509.MarshalPKCS8PrivateKey(links[0].key)))
	options := x509.VerifyOptions{Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool()}
	var certificates []*x509.Certificate
	isRevoked := false
	for _, l := range links {
		certificate := l.sign()
		certificates = append(certificates, certificate)
		if l.isTrusted {
			options.Roots.AddCert(certificate)
			add("trusted", "CERTIFICATE", certificate.Raw)
		}
		if l.isPresented {
			options.Intermediates.AddCert(certificate)
			add("chain", "CERTIFICATE", certificate.Raw)
		}
		// A member rejects a whole file in which a list has the name of a trusted certificate, but another's signature.
		if l.isRevoked && !hasOnlyNamesakes(l, links) {
			isRevoked = isRevoked || l.isPresented
			add("crl", "X509 CRL", l.revocationList())
		}
	}
	for name, content := range files {
		must(0, os.WriteFile(fmt.Sprint(number, ".", name), content, 0o600))
	}
	_, asServer := certificates[0].Verify(options)
	options.KeyUsages = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
	_, asClient := certificates[0].Verify(options)
	return asClient == nil && !isRevoked, asServer == nil && certificates[0].VerifyHostname("127.0.0.1") == nil
}

// Whether some trusted certificates have the name of a link's issuer, and none of them has its key.
func hasOnlyNamesakes(l *link, links []*link) (found bool) {
	parent, _ := l.signer()
	for _, other := range links {
		if other.isTrusted && other.Subject.CommonName == parent.Subject.CommonName {
			if slices.Equal(other.keyID(), parent.SubjectKeyId) {
				return false
			}
			found = true
		}
	}
	return found
}

func main() {
	random := rand.New(rand.NewSource(int64(must(strconv.Atoi(os.Args[1])))))
	var all []variation
	for _, each := range variations {
		for _, place := range each.places {
			all = append(all, variation{[]string{place}, place + ": " + each.name, each.apply})
		}
	}
	for number := range must(strconv.Atoi(os.Args[2])) {
		chosen, intermediates := []int{number}, 1
		if number >= len(all) {
			chosen, intermediates = random.Perm(len(all))[:2+random.Intn(3)], random.Intn(3)
		}
		chain, names := newChain(intermediates), []string{}
		for _, index := range chosen {
			each, last := all[index], len(chain)-1
			links := map[string][]*link{"leaf": chain[:1], "intermediate": chain[1:last], "root": chain[last:]}[each.places[0]]
			if len(links) > 0 {
				each.apply(links[random.Intn(len(links))])
				names = append(names, each.name)
			}
		}
		for _, l := range chain {
			chain = append(chain, l.others...)
		}
		// An unrelated authority keeps the trusted file from being empty.
		chain = append(chain, newLink(nil))
		random.Shuffle(len(chain)-1, func(i, j int) { chain[i+1], chain[j+1] = chain[j+1], chain[i+1] })
		ofServer, ofClient := judge(number, chain)
		row := map[string]any{"number": number, "variations": names, "server": ofServer, "client": ofClient}
		must(0, json.NewEncoder(os.Stdout).Encode(row))
	}
}
